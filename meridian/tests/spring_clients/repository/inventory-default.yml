of-default-file: 1
