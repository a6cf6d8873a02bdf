shared: all
k1: all
server.port: 8080
hosts: [a, b, c]
users:
  "[a.b]": 1
  "[/x/*]": 2
db: {host: localhost, url: "jdbc:postgresql://${db.host}/${db.name:shop}"}
text:
  lines: |
    first
      second
  unicode: Grüße 你好
  quoted: "0644"
  empty: ""
  nothing: null
  date: 2024-01-31
  long: 12345678901234567890
number:
  octal: 0644
  grouped: 10_000
  time: 12:30
  fraction: 1.10
  exponent: 1234e56
  infinite: .inf
switch: [yes, no, on, off, y]
---
spring.config.activate.on-profile: prod
server: {port: 443}
hosts: [p]
k1: all, on-profile
k2: all, on-profile
k3: all, on-profile
---
spring.config.activate.on-profile: default
security.enabled: false
k1: all, on a laptop
---
spring.config.activate.on-profile: "!prod"
not-in-prod: 1
