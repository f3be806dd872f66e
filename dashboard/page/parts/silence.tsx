import { useState } from 'preact/hooks';
import { parseLongDurationMs } from '../../../lib/text/units.ts';
import { commandLine, givenFlags } from '../state/wanted.ts';
import { CallDialog, SelectField, TextField, useTexts } from './dialog.tsx';

const DURATIONS = ['30m', '2h', '8h', '1d', '3d', '7d'];

export function AddSilence({
  object,
  onDone,
  onClose,
}: {
  readonly object: string;
  readonly onDone?: () => void;
  readonly onClose: () => void;
}) {
  const [{ name, comment }, field] = useTexts({ name: object, comment: '' });
  const [duration, setDuration] = useState('2h');
  const durationMs = parseLongDurationMs(duration) ?? 0;
  return (
    <CallDialog
      title="Silence alerts"
      verb="Silence"
      isReady={name !== ''}
      command={commandLine('skep', 'alert', 'silence', name, ...givenFlags({ for: duration, comment }))}
      act={(connection) => connection.call('addSilence', { name, durationMs, comment }).then(onDone)}
      onClose={onClose}
    >
      <div class="fields">
        <TextField label="About" isRequired placeholder="stack/shop, node/h2 or all" {...field('name')} />
        <SelectField label="For" options={DURATIONS} value={duration} onChoice={setDuration} />
        <TextField label="Comment" hasSpaces {...field('comment')} />
      </div>
      <p class="faint">The problems stay in the list, but cause no new messages.</p>
    </CallDialog>
  );
}
