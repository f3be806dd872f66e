/** An operation of a client, from its call to its return. */
export interface Operation<Input, Output> {
  readonly input: Input;
  readonly calledAt: number;
  /** Undefined if the result is unknown: the operation may take effect at any time, or never. */
  readonly returned: { readonly at: number; readonly output: Output } | undefined;
}

/** The behavior of an object that executes one operation at a time. */
export interface SequentialModel<State, Input, Output> {
  readonly initial: State;
  /** Returns the next state, or undefined if the output is impossible. Unknown outputs are always possible. */
  step(state: State, input: Input, output: Output | undefined): State | undefined;
  /** Returns the same key for equal states. */
  keyOf(state: State): string;
}
