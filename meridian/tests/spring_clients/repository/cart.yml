# agreed with the DBA
pool.size: 5
url: ${db.host}
