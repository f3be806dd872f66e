/* The steps that create the terminal of a program. */
#ifndef SKEP_TERMINAL_H
#define SKEP_TERMINAL_H

#include <stdbool.h>
#include <stdint.h>

#include "child/child.h"

int make_terminal(struct child *child);
/* Like make_terminal, for a one-shot start: its caller gets only the master. */
int make_one_shot_terminal(struct child *child);
bool resize_terminal(int master, uint16_t columns, uint16_t rows);

#endif
