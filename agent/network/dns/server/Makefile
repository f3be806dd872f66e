# Builds the name server as one static program, build/skep-dns. `sanitized` builds it with sanitizers, for tests.
CC ?= gcc
CFLAGS ?= -O2 -D_FORTIFY_SOURCE=2
OUTPUT ?= ../../../../build
FLAGS := -std=c11 -D_GNU_SOURCE -U_FORTIFY_SOURCE -Wall -Wextra -Werror -Wmissing-prototypes -fstack-protector-strong
INPUTS := $(wildcard *.c *.h) Makefile

# $$$$ is the PID of the shell, so that several builds can run at the same time.
build = mkdir -p $(@D) && $(CC) $(FLAGS) $(1) -o $@.$$$$ $(filter %.c,$^) && mv -f $@.$$$$ $@

$(OUTPUT)/skep-dns: $(INPUTS)
	$(call build,$(CFLAGS) -fPIE -static-pie -s)

.PHONY: sanitized
sanitized: $(OUTPUT)/skep-dns-sanitized

$(OUTPUT)/skep-dns-sanitized: $(INPUTS) ../../../containers/keeper/sanitizer/options.c
	$(call build,-O1 -g -fsanitize=address -fsanitize=undefined -fno-sanitize-recover=all)
