"""The order in which each recipe is followed, and what is observed besides the output on its page."""
