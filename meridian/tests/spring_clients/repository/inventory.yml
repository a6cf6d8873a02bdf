stock: 1
errors:
  404: missing
  "500": quoted
renamed:
  1.5: half
  on: switch
base: &base {a: 1, b: 2}
merged:
  <<: *base
  b: 3
empty: {map: {}, list: [], in-list: [null, [], {}]}
nested: [[1, 2], [{a: ~}]]
tagged: !!str 12
time: 2024-01-31T10:00:00Z
hex: 0x1F
