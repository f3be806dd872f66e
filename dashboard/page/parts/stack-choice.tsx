import { useState } from 'preact/hooks';
import { may } from '../../../lib/access/rights.ts';
import { STACK_LABEL } from '../../../lib/text/labels.ts';
import { useLive } from '../live/live.ts';
import { deployedStacks } from '../state/abilities.ts';
import { SelectField, TextField } from './dialog.tsx';

/** Lets a deployer choose the stack of a new object. Operators of the swarm create objects without one. */
export function useStackChoice() {
  const { visitor, mayOperate } = useLive();
  const stacks = mayOperate ? [] : deployedStacks(visitor);
  const [stack, setStack] = useState(stacks[0] ?? '');
  const labels: Readonly<Record<string, string>> = stack === '' ? {} : { [STACK_LABEL]: stack };
  const field = may(visitor, 'deploy', {}) ? (
    <TextField label="Stack" value={stack} onText={setStack} />
  ) : (
    <SelectField label="Stack" options={stacks} value={stack} onChoice={setStack} />
  );
  return {
    field: !mayOperate && field,
    labels,
    flags: stack === '' ? [] : ['--label', `${STACK_LABEL}=${stack}`],
    /** Returns the name with the prefix that the objects of the stack have. */
    fullName: (name: string) =>
      name === '' || stack === '' || name.startsWith(`${stack}_`) ? name : `${stack}_${name}`,
  };
}
