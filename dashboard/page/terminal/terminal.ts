import { Terminal } from '@xterm/xterm';
import type { Connection, Refusal } from '../live/connection.ts';
import { base64Of, bytesOf } from '../state/log-text.ts';

/** Starts Bash if the image has it, otherwise sh. */
const SHELL = ['/bin/sh', '-c', 'if command -v bash >/dev/null 2>&1; then exec bash; else exec sh; fi'];
const FONT_SIZE = 13;

export interface TerminalSession {
  close(): void;
}

function sizeIn(container: HTMLElement, terminal: Terminal) {
  const screen = container.querySelector('.xterm-screen')?.getBoundingClientRect();
  if (screen === undefined || screen.width === 0) return { columns: terminal.cols, rows: terminal.rows };
  const [cellWidth, cellHeight] = [screen.width / terminal.cols, screen.height / terminal.rows];
  const edges = 2 * Number.parseFloat(getComputedStyle(container).paddingLeft);
  return {
    columns: Math.max(20, Math.floor((container.clientWidth - edges) / cellWidth)),
    rows: Math.max(5, Math.floor((container.clientHeight - edges) / cellHeight)),
  };
}

/** Opens a terminal with a shell in the container of a task. `ended` is called with its exit code or error. */
export function openTerminal(
  container: HTMLElement,
  connection: Connection,
  taskId: string,
  ended: (end: number | Refusal) => void,
): TerminalSession {
  allowStylesOfSpans();
  const terminal = new Terminal({
    fontFamily: 'ui-monospace, "SFMono-Regular", Menlo, Consolas, "DejaVu Sans Mono", monospace',
    fontSize: FONT_SIZE,
    screenReaderMode: true,
    theme: { background: '#14171a', foreground: '#e8e9ea' },
  });
  // Shift+Escape closes the dialog. All other keys go to the shell.
  terminal.attachCustomKeyEventHandler(({ key, shiftKey }) => !(key === 'Escape' && shiftKey));
  withReplacedStyles(() => terminal.open(container));
  const size = sizeIn(container, terminal);
  terminal.resize(size.columns, size.rows);
  const encoder = new TextEncoder();
  const exec = {
    reference: taskId,
    argv: SHELL,
    env: ['TERM=xterm-256color'],
    workdir: '',
    user: '',
    tty: true,
    stdin: true,
    privileged: false,
    detach: false,
    size,
  };
  const shell = connection.stream(
    'exec',
    { exec },
    {
      item: ({ data, closed, exitCode }) => {
        if (data !== undefined && data !== '') terminal.write(bytesOf(data));
        if (closed) ended(exitCode ?? 0);
      },
      end: (refusal) => refusal !== undefined && ended(refusal),
    },
  );
  terminal.onData((text) => shell.say({ data: base64Of(encoder.encode(text)) }));
  terminal.onResize(({ cols, rows }) => shell.say({ size: { columns: cols, rows } }));
  const watcher = new ResizeObserver(() => {
    const { columns, rows } = sizeIn(container, terminal);
    terminal.resize(columns, rows);
  });
  watcher.observe(container);
  terminal.focus();
  return {
    close: () => {
      watcher.disconnect();
      shell.cancel();
      terminal.dispose();
    },
  };
}

// xterm.js creates style elements and style attributes, which the page's content security policy forbids. The functions
// below replace them with constructed style sheets and `style` properties, which the policy allows.

/** Returns an element that behaves like a style element for the library. */
function styleReplacement(): HTMLElement {
  const element = document.createElementNS('http://www.w3.org/1999/xhtml', 'span') as HTMLElement;
  const sheet = new CSSStyleSheet();
  element.hidden = true;
  Object.defineProperty(element, 'textContent', { set: (text: string) => sheet.replaceSync(text) });
  Object.defineProperty(element, 'remove', {
    value: () => {
      document.adoptedStyleSheets = document.adoptedStyleSheets.filter((other) => other !== sheet);
      Element.prototype.remove.call(element);
    },
  });
  document.adoptedStyleSheets = [...document.adoptedStyleSheets, sheet];
  return element;
}

/** Runs a synchronous function in which `createElement('style')` returns a replacement. */
function withReplacedStyles(make: () => void): void {
  const createElement = Document.prototype.createElement;
  Object.defineProperty(document, 'createElement', {
    configurable: true,
    value: (name: string, options?: ElementCreationOptions) =>
      name === 'style' ? styleReplacement() : createElement.call(document, name, options),
  });
  try {
    make();
  } finally {
    Reflect.deleteProperty(document, 'createElement');
  }
}

/** Makes `setAttribute('style', …)` of span elements set their property `style` instead. */
function allowStylesOfSpans(): void {
  Object.defineProperty(HTMLSpanElement.prototype, 'setAttribute', {
    configurable: true,
    value(this: HTMLSpanElement, name: string, value: string) {
      if (name === 'style') this.style.cssText = value;
      else Element.prototype.setAttribute.call(this, name, value);
    },
  });
}
