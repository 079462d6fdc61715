"""The program behind tests/run; see README.md."""
