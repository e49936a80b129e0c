import { copyData } from '@leastwise/base'
import type { Grantee } from '../secrets/grantee.ts'
import type { ExpectedType } from '../system/options/options.ts'
import type { TaskIdentity } from '../tasks/task-identity.ts'

/** A template in a request. Without `format`, the file name decides the format. */
export type TemplateSource = string | { readonly text: string; readonly format?: string }

/** The kinds of fields, each with the type of its value in a program. */
export interface FieldTypes {
  readonly boolean: boolean
  /** A secret's value. The value is the whole body of the request, and the other fields go into the query string. */
  readonly bytes: string | Uint8Array
  /** A whole number. A flag accepts only numbers from 1 up. */
  readonly count: number
  /** A duration in milliseconds. A flag takes a number with a unit. */
  readonly duration: number
  readonly grantee: Grantee
  readonly id: string
  readonly identity: TaskIdentity
  readonly integer: number
  readonly json: unknown
  /** A private key, as PKCS #8 in DER. */
  readonly key: Uint8Array
  readonly labels: Readonly<Record<string, string>>
  /** A name or an id. */
  readonly name: string
  /** One name or several. */
  readonly names: string | readonly string[]
  readonly number: number
  readonly pem: string
  /** A boolean that is true if the field occurs in the query string, with any value. */
  readonly presence: boolean
  readonly role: 'manager' | 'worker'
  readonly string: string
  readonly strings: readonly string[]
  readonly templates: Readonly<Record<string, TemplateSource>>
  /** The environment variables of a task's program, by name. */
  readonly variables: Readonly<Record<string, string>>
}

export type FieldKind = keyof FieldTypes

/**
 * The rules for the values of one kind of field. `wanted` names the type of these values. Every function except
 * `decode` receives a value that already has this type.
 */
export interface FieldKindRules<Value> {
  readonly wanted: ExpectedType
  /** Copies a value, so that a later change by the program has no effect on the request. */
  readonly copy?: (value: Value) => Value
  /** Returns the wire form of a value; undefined to leave the field out. */
  readonly encode?: (value: Value) => unknown
  /** Decodes the wire form. An invalid value is returned unchanged, and then fails the validation. */
  readonly decode?: (sent: unknown, isInQuery: boolean) => unknown
}

function parseJsonOrKeepAsIs(sent: unknown): unknown {
  try {
    return JSON.parse(String(sent))
  } catch {
    return sent
  }
}

const WHOLE_NUMBER_RULES: FieldKindRules<number> = {
  wanted: 'a whole number',
  decode: (sent, isInQuery) => (isInQuery && /^\d{1,15}$/.test(String(sent)) ? Number(sent) : sent),
}

export const RULES_BY_FIELD_KIND: { readonly [Kind in FieldKind]: FieldKindRules<FieldTypes[Kind]> } = {
  boolean: {
    wanted: 'true or false',
    // A false value is not sent, because a manager of the last release may not know the field.
    encode: (value) => (value ? true : undefined),
    decode: (sent, isInQuery) => (isInQuery ? parseJsonOrKeepAsIs(sent) : sent),
  },
  bytes: {
    wanted: 'a string or bytes',
    copy: (value) => (typeof value === 'string' ? new TextEncoder().encode(value) : Uint8Array.from(value)),
  },
  count: WHOLE_NUMBER_RULES,
  duration: WHOLE_NUMBER_RULES,
  grantee: {
    wanted: '{ zone } or { nodeId }',
    copy: (value) => ({ ...value }),
    encode: (value) => JSON.stringify(value),
    decode: parseJsonOrKeepAsIs,
  },
  id: { wanted: 'an id' },
  identity: { wanted: 'an object', copy: (value) => copyData({ ...value }) },
  integer: WHOLE_NUMBER_RULES,
  json: { wanted: 'JSON', copy: (value) => copyData(value) },
  key: {
    wanted: 'bytes',
    encode: (value) => Buffer.from(value).toString('base64'),
    decode: (sent) => (typeof sent === 'string' ? Uint8Array.from(Buffer.from(sent, 'base64')) : sent),
  },
  labels: {
    wanted: 'strings by names',
    copy: (value) => ({ ...value }),
    encode: (value) => JSON.stringify(value),
    decode: parseJsonOrKeepAsIs,
  },
  name: { wanted: 'a name or id' },
  names: { wanted: 'a string or a list of strings', copy: (value) => [value].flat().join(','), encode: String },
  number: { wanted: 'a number' },
  pem: { wanted: 'a string' },
  presence: { wanted: 'true or false', encode: (value) => (value ? '' : undefined), decode: () => true },
  role: { wanted: "'worker' or 'manager'" },
  string: { wanted: 'a string' },
  strings: { wanted: 'a list of strings', copy: (value) => [...value] },
  templates: {
    wanted: 'strings by names, or { text, format }',
    copy: (value) =>
      Object.fromEntries(
        Object.entries(value).map(([file, one]) => [file, typeof one === 'string' ? { text: one } : { ...one }]),
      ),
  },
  variables: { wanted: 'strings by names', copy: (value) => ({ ...value }) },
}
