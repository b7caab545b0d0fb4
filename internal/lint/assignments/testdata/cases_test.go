package cases

var left, out = 1, 2
