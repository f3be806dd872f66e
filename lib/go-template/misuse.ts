/** The error that a template function throws for invalid arguments. */
export class Misuse extends Error {}

/** Counts characters of the output, and throws when the template has written too many. */
export type CountOutput = (length: number) => void;

export type TemplateFunction = (values: readonly unknown[], spend: CountOutput) => unknown;
