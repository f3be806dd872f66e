import { Command, Option } from 'commander';
import { SkepError, UsageError } from '../lib/errors.ts';
import { parseBoolean } from '../lib/text/units.ts';

export const USAGE_EXIT_CODE = 2;
export const FAILURE_EXIT_CODE = 1;
/** 128 + SIGINT, as in shells. */
export const INTERRUPTED_EXIT_CODE = 130;
/** What a shell reports for a program that SIGPIPE has ended. */
export const CLOSED_PIPE_EXIT_CODE = 141;

export { UsageError };

/** The user interrupted the command; no message is needed. */
export class InterruptedError extends SkepError {
  constructor() {
    super('CANCELLED', 'interrupted');
    this.name = 'InterruptedError';
  }
}

interface KnownOption {
  readonly long?: string | undefined;
  readonly short?: string | undefined;
  /** The declaration: `--autolock [true|false]`. */
  readonly flags?: string;
  readonly required: boolean;
  readonly optional: boolean;
}

/** Returns `--no-flag` for `--flag`, and vice versa. */
function oppositeOf(long: string): string {
  return long.startsWith('--no-') ? `--${long.slice('--no-'.length)}` : `--no-${long.slice('--'.length)}`;
}

function takesValue({ required, optional }: KnownOption): boolean {
  return required || optional;
}

/** Parses `--flag=value` of a flag without a value. Throws UsageError. */
function switchValue(name: string, value: string): boolean {
  const truth = parseBoolean(value);
  if (truth === undefined)
    throw new UsageError(`invalid value "${value}" for ${name}: expected true or false`);
  return truth;
}

/** Splits `-ie=value` into `-i` and `-e=value`. Returns other words unchanged. */
function splitShortFlags(options: readonly KnownOption[], word: string): readonly string[] {
  const [, letters = '', last] = /^-([a-zA-Z]+)([a-zA-Z]=.*)$/s.exec(word) ?? [];
  const switches = [...letters].map((letter) => `-${letter}`);
  const isSwitch = (name: string) => options.some((option) => option.short === name && !takesValue(option));
  return last !== undefined && switches.every(isSwitch) ? [...switches, `-${last}`] : [word];
}

/**
 * Rewrites the forms that Docker accepts and commander does not: `-f=value` to `--flag=value`, and for flags without a
 * value `--flag=true` to `--flag` and `--flag=false` to `--no-flag`. Accepts every boolean of {@link parseBoolean}.
 * Stops at `--` or, if `stopsAtOperand` is set, at the first operand.
 */
export function normalizeFlags(
  options: readonly KnownOption[],
  argv: readonly string[],
  stopsAtOperand: boolean,
): string[] {
  const result: string[] = [];
  let index = 0;
  while (index < argv.length) {
    const given = argv[index] ?? '';
    if (given === '--' || (stopsAtOperand && !given.startsWith('-'))) break;
    index++;
    const words = splitShortFlags(options, given);
    result.push(...words.slice(0, -1));
    const word = words.at(-1) ?? given;
    const equals = word.indexOf('=');
    const name = equals < 0 ? word : word.slice(0, equals);
    const option = options.find((candidate) => candidate.long === name || candidate.short === name);
    const value = word.slice(equals + 1);
    if (option?.flags?.endsWith('true|false]') === true && equals < 0) {
      // Add the value, so that commander does not take the next word for it. Docker treats that word as an operand.
      result.push(`${word}=true`);
      continue;
    }
    if (option !== undefined && !takesValue(option) && equals > 0) {
      result.push(switchValue(name, value) ? name : oppositeOf(option.long ?? name));
      continue;
    }
    result.push(option?.long !== undefined && equals > 0 ? `${option.long}=${value}` : word);
    if (option?.required === true && equals < 0 && index < argv.length) result.push(argv[index++] ?? '');
  }
  return [...result, ...argv.slice(index)];
}

/** A commander command that accepts `--flag=false`, and can stop parsing flags at its first operand. */
export class SkepCommand extends Command {
  private operandsEndFlags = false;
  private exitCodeRule: ((thrown: unknown) => number | undefined) | undefined;
  private pendingOptions: Option[] = [];

  constructor(name?: string) {
    super(name);
    const { options } = this;
    // Options are registered lazily to save startup time, because only one command of a group runs.
    Object.defineProperty(this, 'options', {
      get: () => {
        this.registerOptions();
        return options;
      },
    });
  }

  override addOption(option: Option): this {
    this.pendingOptions.push(option);
    return this;
  }

  private registerOptions(): void {
    const pending = this.pendingOptions;
    this.pendingOptions = [];
    for (const option of pending) super.addOption(option);
  }

  /** Sets other exit codes for failures of this command; undefined means the default. */
  failWith(rule: (thrown: unknown) => number | undefined): this {
    this.exitCodeRule = rule;
    return this;
  }

  /** Returns this command's exit code for a failure; undefined for the default. */
  customExitCode(thrown: unknown): number | undefined {
    return this.exitCodeRule?.(thrown);
  }

  override createCommand(name?: string): SkepCommand {
    return new SkepCommand(name);
  }

  /** Treats everything after the first operand as arguments of the container: `service create IMAGE CMD -x`. */
  endFlagsAtOperand(): this {
    this.operandsEndFlags = true;
    return this.passThroughOptions();
  }

  /** Adds `--no-flag` only when `--flag=false` is used, to keep it out of the help. */
  private addOpposites(argv: readonly string[]): void {
    for (const word of argv.flatMap((given) => splitShortFlags(this.options, given))) {
      const [, name, value = ''] = /^(-[^=]+)=(.*)$/s.exec(word) ?? [];
      if (parseBoolean(value) !== false) continue;
      const option = this.options.find(
        ({ long, short }) => name !== undefined && [long, short].includes(name),
      );
      if (option?.long == null || takesValue(option)) continue;
      const opposite = oppositeOf(option.long);
      if (this.options.every(({ long }) => long !== opposite))
        this.addOption(new Option(opposite).hideHelp());
    }
  }

  override parseOptions(argv: string[]): { operands: string[]; unknown: string[] } {
    const stopsAtOperand = this.operandsEndFlags || this.commands.length > 0;
    this.addOpposites(argv);
    return super.parseOptions(normalizeFlags(this.options, argv, stopsAtOperand));
  }
}

/** Returns the words that call a command: `skep service create`. */
export function commandPath(command: Command): string {
  const names: string[] = [];
  for (let current: Command | null = command; current !== null; current = current.parent) {
    names.unshift(current.name());
  }
  return names.join(' ');
}
