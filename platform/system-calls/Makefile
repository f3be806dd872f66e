# Builds build/system-calls.node. It links no library and so names no version of one: it uses the C library of Node.js.
CC ?= gcc
OUTPUT = ../../build

$(OUTPUT)/system-calls.node: system_calls.c Makefile
	mkdir -p $(OUTPUT)
	$(CC) -std=c11 -Wall -Wextra -Werror -O2 -fPIC -fno-stack-protector -shared -nostdlib -Wl,-z,now,-z,relro -s \
		-o $@.$$$$ system_calls.c && mv -f $@.$$$$ $@
