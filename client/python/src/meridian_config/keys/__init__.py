"""Plain keys, through etcd's JSON gateway: reads and writes, live maps and leases."""
