"""Feature flags: evaluated in the program where that is exact, and otherwise by a member."""
