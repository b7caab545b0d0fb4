# Every setting comes from a variable.
