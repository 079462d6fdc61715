"""Commands for the standby cluster."""
