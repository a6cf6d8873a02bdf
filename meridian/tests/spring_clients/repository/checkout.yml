own: checkout
server.port: 8081
k1: checkout
---
spring.config.activate.on-profile: eu
region: eu
---
spring.config.activate.on-profile: prod
k2: checkout, on-profile
k3: checkout, on-profile
both: prod
---
spring.config.activate.on-profile: eu
both: eu
