/* Records the exceptions that a seed has needed. exceptions.md lists them all, and exceptions.py counts them in a soak.
 *
 * The record belongs to the process, because each seed runs in its own. */
#ifndef WARREN_TESTS_SIM_EXCEPTIONS_H
#define WARREN_TESTS_SIM_EXCEPTIONS_H

#include <stdbool.h>
#include <stdio.h>

/* Records the exception if it `applies`, and returns `applies`. `name` is a string literal from the table. */
bool exception_if(const char *name, bool applies);

/* Continues a seed's result line with the recorded names, if there are any. */
void exceptions_print(FILE *out);

#endif
