import type { Context, Terminal } from '../../context.ts';

/** Runs `deploy`, and then prints its warnings again if other output, such as that of a build, has followed them. */
export async function withRepeatedWarnings(
  context: Context,
  deploy: (context: Context) => Promise<void>,
): Promise<void> {
  const { terminal } = context;
  const warnings = new Set<string>();
  let isBuried = false;
  const note = (text: string): void => {
    if (text.startsWith('Warning: ')) warnings.add(text);
    else if (warnings.size > 0) isBuried = true;
  };
  const watched: Terminal = Object.assign(Object.create(terminal), {
    writeOut(text: string) {
      note(text);
      terminal.writeOut(text);
    },
    writeError(text: string) {
      note(text);
      terminal.writeError(text);
    },
  });
  try {
    await deploy({ ...context, terminal: watched });
  } finally {
    if (isBuried) terminal.writeError(`\nThe warnings again:\n${[...warnings].join('')}`);
  }
}
