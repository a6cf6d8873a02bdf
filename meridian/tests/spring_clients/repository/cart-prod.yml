pool.size: 50 # peak
