"""One table of awkward values and targets, and the ways by which they reach a program."""
