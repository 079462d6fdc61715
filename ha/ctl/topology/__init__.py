"""Commands for definitions, policies, parameters, shovels and federation."""
