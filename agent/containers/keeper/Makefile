# Builds the keeper as one static program: build/skep-keeper under the project root. Several builds can run at the same
# time, because each file is created under a temporary name and then renamed.
CC ?= gcc
CFLAGS ?= -O2
FOLDER := $(dir $(abspath $(lastword $(MAKEFILE_LIST))))
BUILD := $(FOLDER)../../../build
KEEPER_FLAGS := -std=c11 -D_GNU_SOURCE -Wall -Wextra -Werror -Wmissing-prototypes -fno-strict-aliasing \
	-fstack-protector-strong -pthread -iquote $(FOLDER)
SOURCES := $(filter-out $(FOLDER)sanitizer/%,$(wildcard $(FOLDER)*.c $(FOLDER)*/*.c))
OBJECTS := $(patsubst $(FOLDER)%.c,$(BUILD)/keeper/%.o,$(SOURCES))

# The keeper with AddressSanitizer and UndefinedBehaviorSanitizer, for tests. These do not support static programs.
SANITIZED_FLAGS := -O1 -g -fno-omit-frame-pointer -fsanitize=address,undefined -fno-sanitize-recover=all
SANITIZED_SOURCES := $(SOURCES) $(wildcard $(FOLDER)sanitizer/*.c)
SANITIZED_OBJECTS := $(patsubst $(FOLDER)%.c,$(BUILD)/keeper-sanitized/%.o,$(SANITIZED_SOURCES))

# $$$$ is the PID of the shell, which makes the temporary names unique.
compile = mkdir -p $(@D) && \
	$(CC) $(KEEPER_FLAGS) $(1) -MMD -MP -MT $@ -MF $@.$$$$.d -c -o $@.$$$$ $< && \
	mv -f $@.$$$$.d $(@:.o=.d) && mv -f $@.$$$$ $@
link = $(CC) $(1) -pthread -o $@.$$$$ $^ && mv -f $@.$$$$ $@

.PHONY: all sanitized clean
all: $(BUILD)/skep-keeper

$(BUILD)/skep-keeper: $(OBJECTS)
	$(call link,$(CFLAGS) -static -s)

$(BUILD)/keeper/%.o: $(FOLDER)%.c $(FOLDER)Makefile
	$(call compile,$(CFLAGS))

sanitized: $(BUILD)/skep-keeper-sanitized

$(BUILD)/skep-keeper-sanitized: $(SANITIZED_OBJECTS)
	$(call link,$(SANITIZED_FLAGS))

$(BUILD)/keeper-sanitized/%.o: $(FOLDER)%.c $(FOLDER)Makefile
	$(call compile,$(SANITIZED_FLAGS))

clean:
	rm -rf $(BUILD)/keeper $(BUILD)/keeper-sanitized $(BUILD)/skep-keeper $(BUILD)/skep-keeper-sanitized

-include $(OBJECTS:.o=.d) $(SANITIZED_OBJECTS:.o=.d)
