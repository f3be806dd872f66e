/** A value with its fields: a constant, `.`, `$x`, a call, or a pipeline in parentheses. */
export type Operand = (
  | { readonly kind: 'constant'; readonly value: string | number | bigint | boolean | null }
  | { readonly kind: 'dot' }
  | { readonly kind: 'variable'; readonly name: string }
  | { readonly kind: 'function'; readonly name: string }
  | { readonly kind: 'pipeline'; readonly pipeline: Pipeline }
) & { readonly fields: readonly string[]; readonly at: number };

/** A function or value with its arguments: `printf "%s" .Name`. */
export interface Command {
  readonly first: Operand;
  readonly values: readonly Operand[];
}

/** Commands joined by `|`, whose result may be assigned to variables: `$x := a b | c d`. */
export interface Pipeline {
  readonly commands: readonly Command[];
  /** The variables that get the result; `range` can have two, for the key and the item. */
  readonly variables: readonly string[];
  /** True for `=`, which changes an existing variable. */
  readonly assigns: boolean;
  readonly at: number;
}

export type Statement =
  | { readonly kind: 'text'; readonly text: string }
  | { readonly kind: 'show'; readonly pipeline: Pipeline }
  | Choice
  | { readonly kind: 'break' | 'continue'; readonly at: number }
  | {
      readonly kind: 'template';
      readonly name: string;
      readonly data: Pipeline | undefined;
      readonly at: number;
    };

/** `{{if …}}body{{else}}otherwise{{end}}`; `with` and `range` have the same form. */
export interface Choice {
  readonly kind: 'if' | 'with' | 'range';
  readonly pipeline: Pipeline;
  readonly body: readonly Statement[];
  readonly otherwise: readonly Statement[];
}

export interface Template {
  readonly body: readonly Statement[];
  readonly defined: ReadonlyMap<string, readonly Statement[]>;
}
