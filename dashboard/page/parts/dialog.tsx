import type { ComponentChildren } from 'preact';
import { useId, useLayoutEffect, useRef, useState } from 'preact/hooks';
import type { Connection, Refusal } from '../live/connection.ts';
import { refusalOf, useLive } from '../live/live.ts';
import { Command, Refused } from './notices.tsx';

/** A modal dialog. When it closes, the focus returns to the element that opened it. */
export function Dialog({
  title,
  onClose,
  children,
  isWide = false,
}: {
  readonly title: string;
  readonly onClose: () => void;
  readonly children: ComponentChildren;
  readonly isWide?: boolean;
}) {
  const dialog = useRef<HTMLDialogElement>(null);
  const heading = useId();
  useLayoutEffect(() => {
    const opener = document.activeElement;
    dialog.current?.showModal();
    return () => {
      dialog.current?.close();
      if (opener instanceof HTMLElement) opener.focus();
    };
  }, []);
  return (
    <dialog ref={dialog} class={isWide ? 'wide' : ''} aria-labelledby={heading} onClose={onClose}>
      <header>
        <h2 id={heading}>{title}</h2>
        <button type="button" class="quiet" aria-label="Close" onClick={onClose}>
          ✕
        </button>
      </header>
      {children}
    </dialog>
  );
}

/** A dialog that confirms a change and shows the equivalent command. For one with a preview, see `PlannedChange`. */
export function CallDialog({
  title,
  verb,
  command,
  act,
  onClose,
  children,
  isReady = true,
  isDangerous = false,
}: {
  readonly title: string;
  /** The label of the button. */
  readonly verb: string;
  readonly command: string;
  readonly act: (connection: Connection) => Promise<unknown>;
  readonly onClose: () => void;
  readonly children: ComponentChildren;
  /** False while a required field is empty. */
  readonly isReady?: boolean;
  readonly isDangerous?: boolean;
}) {
  const { connection } = useLive();
  const [isBusy, setBusy] = useState(false);
  const [refusal, setRefusal] = useState<Refusal>();
  const isOpen = useRef(true);
  useLayoutEffect(
    () => () => {
      isOpen.current = false;
    },
    [],
  );
  const submit = async (event: Event) => {
    event.preventDefault();
    if (isBusy || !isReady) return;
    setBusy(true);
    setRefusal(undefined);
    try {
      await act(connection);
      // After the user has closed this dialog, another one may be open.
      if (isOpen.current) onClose();
    } catch (thrown) {
      setRefusal(refusalOf(thrown));
      setBusy(false);
    }
  };
  return (
    <Dialog title={title} onClose={onClose}>
      <form onSubmit={(event) => void submit(event)}>
        {children}
        {refusal !== undefined && <Refused refusal={refusal} />}
        <Command line={command} />
        <footer>
          <button type="button" onClick={onClose}>
            Cancel
          </button>
          <button type="submit" class={isDangerous ? 'main danger' : 'main'} disabled={isBusy || !isReady}>
            {isBusy ? 'Working …' : verb}
          </button>
        </footer>
      </form>
    </Dialog>
  );
}

/** A text input that trims leading and trailing whitespace. */
export function TextField({
  label,
  value,
  onText,
  isRequired = false,
  hasSpaces = false,
  placeholder,
}: {
  readonly label: string;
  readonly value: string;
  readonly onText: (text: string) => void;
  readonly isRequired?: boolean;
  /** True for several words, which could not be typed if each input were trimmed. */
  readonly hasSpaces?: boolean;
  readonly placeholder?: string;
}) {
  return (
    <label>
      {label}
      <input
        required={isRequired}
        autocomplete="off"
        placeholder={placeholder}
        value={value}
        onInput={({ currentTarget: { value: text } }) => onText(hasSpaces ? text : text.trim())}
      />
    </label>
  );
}

export function SelectField<Option extends string>({
  label,
  options,
  value,
  onChoice,
}: {
  readonly label: string;
  readonly options: readonly Option[];
  readonly value: Option;
  readonly onChoice: (option: Option) => void;
}) {
  return (
    <label>
      {label}
      <select
        aria-label={label}
        value={value}
        onInput={(event) => onChoice(event.currentTarget.value as Option)}
      >
        {options.map((option) => (
          <option key={option}>{option}</option>
        ))}
      </select>
    </label>
  );
}

export function CheckField({
  label,
  value,
  onChoice,
}: {
  readonly label: string;
  readonly value: boolean;
  readonly onChoice: (value: boolean) => void;
}) {
  return (
    <label>
      <input type="checkbox" checked={value} onChange={() => onChoice(!value)} /> {label}
    </label>
  );
}

export function PasswordField({
  label,
  value,
  onText,
}: {
  readonly label: string;
  readonly value: string;
  readonly onText: (text: string) => void;
}) {
  return (
    <label>
      {label}
      <input
        type="password"
        autocomplete="new-password"
        value={value}
        onInput={(event) => onText(event.currentTarget.value)}
      />
    </label>
  );
}

/** A button with its dialog. With `of`, it belongs to one row of a list. */
export function Opener({
  verb,
  of,
  children: dialog,
}: {
  readonly verb: string;
  readonly of?: string;
  readonly children: (close: () => void) => ComponentChildren;
}) {
  const [isOpen, setOpen] = useState(false);
  return (
    <>
      <button
        type="button"
        class={of && 'quiet'}
        aria-label={of && `${verb} ${of}`}
        onClick={() => setOpen(true)}
      >
        {verb} …
      </button>
      {isOpen && dialog(() => setOpen(false))}
    </>
  );
}

/** Like {@link CallDialog}, but then shows what `act` has returned, unless that is undefined. */
export function ReportingDialog({
  act,
  ...props
}: Omit<Parameters<typeof CallDialog>[0], 'act'> & {
  readonly act: (connection: Connection) => Promise<ComponentChildren>;
}) {
  const result = useRef<ComponentChildren>(undefined);
  const [isDone, setDone] = useState(false);
  const { title, onClose } = props;
  if (!isDone)
    return (
      <CallDialog
        {...props}
        act={async (connection) => {
          result.current = await act(connection);
        }}
        onClose={() => (result.current === undefined ? onClose() : setDone(true))}
      />
    );
  return (
    <Dialog title={title} onClose={onClose}>
      <div class="part" role="status">
        {result.current}
      </div>
      <footer>
        <button type="button" class="main" onClick={onClose}>
          Done
        </button>
      </footer>
    </Dialog>
  );
}

export interface ChangeProps {
  readonly onDone: () => void;
  readonly onClose: () => void;
}

/** Keeps the texts of a form. The second result returns the properties of one field. */
export function useTexts<Name extends string>(initial: Readonly<Record<Name, string>>) {
  const [texts, setTexts] = useState(initial);
  const field = (name: Name) => ({
    value: texts[name],
    onText: (text: string) => setTexts((before) => ({ ...before, [name]: text })),
  });
  return [texts, field] as const;
}

export function LinesField({
  label,
  value,
  onText,
}: {
  readonly label: string;
  readonly value: string;
  readonly onText: (text: string) => void;
}) {
  return (
    <label class="whole">
      {label}
      <textarea
        aria-label={label}
        spellcheck={false}
        autocomplete="off"
        value={value}
        onInput={(event) => onText(event.currentTarget.value)}
      />
    </label>
  );
}
