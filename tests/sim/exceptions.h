/* Records the exceptions that a seed has needed. exceptions.md lists them all, and exceptions.py counts them in a soak.
 *
 * The record belongs to the process, which runs one seed at a time. */
#ifndef WARREN_TESTS_SIM_EXCEPTIONS_H
#define WARREN_TESTS_SIM_EXCEPTIONS_H

#include <stdbool.h>
#include <stdio.h>

/* Records the exception if it `applies`, and returns `applies`. `name` is a string literal from the table. */
bool exception_if(const char *name, bool applies);

/* Continues a seed's result line with the recorded names, if there are any, and clears the record. */
void exceptions_print(FILE *out);

#endif
