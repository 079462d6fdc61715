/* The values that conditions compare. Pure; any thread; no allocation. Operands borrow their bytes. */
#ifndef WARREN_BASE_OPERAND_H
#define WARREN_BASE_OPERAND_H

#include "base/slice.h"

/* It holds both long and ulong. For its alignment, see base/mem_owner.h. */
__extension__ typedef __int128 operand_integer __attribute__((aligned(8)));

enum operand_kind { OPERAND_NULL, OPERAND_BOOLEAN, OPERAND_INTEGER, OPERAND_REAL, OPERAND_BYTES, OPERAND_OTHER };

struct operand {
    uint8_t kind; /* enum operand_kind */
    union {
        bool boolean;
        operand_integer integer;
        double real;
        struct slice bytes;
    };
};

enum operand_order {
    OPERAND_LESS,
    OPERAND_EQUAL,
    OPERAND_GREATER,
    OPERAND_SAME,     /* Equal, but of a type without an order. */
    OPERAND_DIFFERENT /* Unequal, and neither is the greater one. */
};

bool operand_is_number(struct operand operand);
double operand_real(struct operand number);
enum operand_order operand_compare(struct operand a, struct operand b);
bool operand_equal(struct operand a, struct operand b);

#endif
