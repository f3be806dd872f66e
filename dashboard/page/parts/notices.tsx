import type { ComponentChildren } from 'preact';
import { useState } from 'preact/hooks';
import type { Refusal } from '../live/connection.ts';
import type { CallResult } from '../live/live.ts';

/** Shown in place of an empty list, with the command that adds an item. */
export function Empty({
  children,
  command,
}: {
  readonly children: ComponentChildren;
  readonly command?: string;
}) {
  return (
    <div class="empty">
      <p>{children}</p>
      {command !== undefined && <Command line={command} />}
    </div>
  );
}

const COPIED_MS = 1_500;

/** Shows a command with a copy button. */
export function Command({ line, noun = 'command' }: { readonly line: string; readonly noun?: string }) {
  const [isCopied, setCopied] = useState(false);
  const copy = async () => {
    await navigator.clipboard.writeText(line);
    setCopied(true);
    setTimeout(() => setCopied(false), COPIED_MS);
  };
  return (
    <div class="command">
      <code>{line}</code>
      {/* Browsers only provide the clipboard API over HTTPS or on localhost. */}
      {navigator.clipboard !== undefined && (
        <button type="button" class="quiet" onClick={() => void copy()} aria-label={`Copy the ${noun}`}>
          {isCopied ? 'Copied' : 'Copy'}
        </button>
      )}
    </div>
  );
}

/** A notice begins with a capital, unless its first word is a name such as `shop_db`. */
export function noticeClass(kind: 'warning' | 'refused', text: string): string {
  return /^\S*_/.test(text) ? `${kind} named` : kind;
}

export function Refused({ refusal }: { readonly refusal: Refusal }) {
  return (
    <div class={noticeClass('refused', refusal.message)} role="alert">
      <strong>{refusal.message}</strong>
      {refusal.help !== '' && <p>{refusal.help}</p>}
    </div>
  );
}

/** Shows the error of a call, or that it is still in progress. */
export function Waiting({
  result: { answer, refusal },
  whom = 'node',
}: {
  readonly result: CallResult<unknown>;
  readonly whom?: 'node' | 'managers';
}) {
  if (refusal !== undefined) return <Refused refusal={refusal} />;
  return answer === undefined ? <p class="faint">Asking the {whom} …</p> : null;
}

/** A warning that begins with a name gets no capital letter. */
export function Warnings({ of: warnings }: { readonly of: readonly string[] }) {
  return (
    <>
      {warnings.map((warning) => (
        <p key={warning} class={/^[\w-]+[_.:]/.test(warning) ? 'warning named' : 'warning'}>
          {warning}
        </p>
      ))}
    </>
  );
}
