import {
  type AnyOperation,
  ClusterError,
  type FieldKind,
  listOperationFields,
  type OperationField,
  parseDuration,
} from '@leastwise/contract'
import { type ParsedArguments, readListOption } from './command.ts'

/** The kinds of fields whose flag may be given several times. */
const REPEATABLE_FIELD_KINDS: readonly FieldKind[] = ['labels', 'names', 'strings', 'templates', 'variables']

/** Returns the bare name of a flag, such as `ttl` for `--ttl 1h`. */
export const flagNameOf = (flag: string): string => flag.slice(2).replace(/ .*/, '')

export const isRepeatableField = ({ kind }: Pick<OperationField, 'kind'>): boolean =>
  REPEATABLE_FIELD_KINDS.includes(kind)

/** Splits `NAME=VALUE`. */
export function splitNameAndValue(pair: string, refusal: string): readonly [string, string] {
  const at = pair.indexOf('=')
  if (at < 1) throw new ClusterError('USAGE', refusal)
  return [pair.slice(0, at), pair.slice(at + 1)]
}

/** Refuses a name that is given twice, because one of the two values would be lost. */
export function toRecordWithoutDuplicates<Value>(
  entries: readonly (readonly [string, Value])[],
  refusal: string,
): Readonly<Record<string, Value>> {
  if (new Set(entries.map(([name]) => name)).size < entries.length) throw new ClusterError('USAGE', refusal)
  return Object.fromEntries(entries)
}

/**
 * Converts the strings of one flag or argument to the value of its field. Returns undefined for the kinds of fields
 * that the command itself reads from a file.
 *
 * @param what - The name of the flag or argument, for messages.
 */
function parseFieldValue({ kind, zero, unlimited }: OperationField, words: readonly string[], what: string): unknown {
  const [word = ''] = words
  if (unlimited === true && word === 'unlimited') return undefined
  switch (kind) {
    case 'count':
      if (!/^[1-9]\d{0,8}$/.test(word)) throw new ClusterError('USAGE', `${what} takes a whole number from 1 up`)
      return Number(word)
    case 'integer':
    case 'number':
      // After a restore, the version of a secret has 13 digits.
      if (!/^\d{1,15}$/.test(word)) throw new ClusterError('USAGE', `${what} has to be a whole number from 0 up`)
      return Number(word)
    case 'duration':
      return zero?.test(word) === true ? 0 : parseDuration(word, what)
    case 'role':
      if (word !== 'manager' && word !== 'worker')
        throw new ClusterError('USAGE', `${what} has to be worker or manager`)
      return word
    case 'labels':
      return toRecordWithoutDuplicates(
        words.map((pair) => splitNameAndValue(pair, 'write a label as KEY=VALUE')),
        'two labels have the same key; give each key once',
      )
    case 'variables':
      return toRecordWithoutDuplicates(
        words.map((pair) => splitNameAndValue(pair, `write it as ${what} NAME=VALUE`)),
        `${what} has the same name twice; give each name once`,
      )
    case 'names':
    case 'strings':
      return words
    case 'id':
    case 'name':
    case 'string':
      return word
    case 'boolean':
    case 'presence':
      return true
    case 'bytes':
    case 'grantee':
    case 'identity':
    case 'json':
    case 'key':
    case 'pem':
    case 'templates':
      return undefined
  }
}

/**
 * Reads the fields of an operation from its arguments and flags.
 *
 * @throws ClusterError `USAGE`
 */
export function readFields(operation: AnyOperation, given: ParsedArguments): object {
  const positionals = [...given.positionals]
  const input: Record<string, unknown> = {}
  for (const [name, field] of listOperationFields(operation)) {
    const { argument, flag, preset } = field
    let value = preset
    if (argument !== undefined) value = parseFieldValue(field, positionals.splice(0, 1), `the ${name}`)
    else if (flag !== undefined && given.options[flagNameOf(flag)] !== undefined)
      value = parseFieldValue(field, readListOption(given, flagNameOf(flag)), `--${flagNameOf(flag)}`)
    if (value !== undefined) input[name] = value
  }
  return input
}
