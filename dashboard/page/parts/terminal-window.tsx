import { useEffect, useRef, useState } from 'preact/hooks';
import { Refusal } from '../live/connection.ts';
import { refusalOf, useLive } from '../live/live.ts';
import type { TerminalSession } from '../terminal/terminal.ts';
import { Dialog } from './dialog.tsx';
import { Refused } from './notices.tsx';

/** A shell in a task's container. The terminal's code is downloaded on first use. */
export function TerminalWindow({
  taskId,
  title,
  onClose,
}: {
  readonly taskId: string;
  readonly title: string;
  readonly onClose: () => void;
}) {
  const { connection } = useLive();
  const place = useRef<HTMLDivElement>(null);
  const [refusal, setRefusal] = useState<Refusal>();
  const [exitCode, setExitCode] = useState<number>();
  useEffect(() => {
    let isMounted = true;
    let session: TerminalSession | undefined;
    const begin = async () => {
      const { openTerminal } = await import('../terminal/terminal.ts');
      if (!isMounted || place.current === null) return;
      session = openTerminal(place.current, connection, taskId, (end) => {
        if (end instanceof Refusal) setRefusal(end);
        else setExitCode(end);
      });
    };
    begin().catch((thrown: unknown) => setRefusal(refusalOf(thrown)));
    return () => {
      isMounted = false;
      session?.close();
    };
  }, [taskId]);
  return (
    <Dialog title={`Terminal in ${title}`} onClose={onClose} isWide>
      <div class="terminal-place" ref={place} />
      {refusal !== undefined && <Refused refusal={refusal} />}
      <p role="status">
        {exitCode === undefined ? 'Shift+Escape closes the terminal.' : `The shell ended with ${exitCode}.`}
      </p>
    </Dialog>
  );
}
