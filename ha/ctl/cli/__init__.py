"""The command line: options, exit codes and output formats."""
