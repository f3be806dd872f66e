/* The steps that set the user, groups and capabilities of a program. */
#ifndef SKEP_IDENTITY_H
#define SKEP_IDENTITY_H

#include "child/child.h"

int become_user(struct child *child);
int drop_bounding(struct child *child);
int set_capabilities(struct child *child);

#endif
