import { TrustError } from '../errors.ts'
import { checkMembers, countIn, isObject, objectIn, textIn } from '../json/fields.ts'
import type { JsonObject } from '../json/json.ts'
import type { Permissions } from './permissions.ts'

/**
 * The fields of a task whose exact values can be signed. They have the same form as in `tasks.create`. A task must have
 * each signed field with the same value. Signed metadata is public, and so are these values.
 */
export interface ExactFields {
  /**
   * The secrets of the task, by file name: the name of the secret, and optionally the file's owner and mode. The
   * default mode is `0o400`.
   */
  readonly secrets?: Readonly<
    Record<
      string,
      string | { readonly name: string; readonly uid?: number; readonly gid?: number; readonly mode?: number }
    >
  >
  /**
   * The sealed secrets of the task, by file name, in the same form as `secrets`. A task gets a sealed secret only if
   * this field is signed, and such work cannot have `may`.
   */
  readonly sealed?: NonNullable<ExactFields['secrets']>
  /** The text of each template, by file name. A task can have no other template. */
  readonly templates?: Readonly<Record<string, string | { readonly text: string; readonly format?: string }>>
  readonly env?: Readonly<Record<string, string>>
  /**
   * The identity files of the task: the audience of the JWT in each file, and the file name of the certificate. To
   * permit an audience or a certificate in any file, sign `may: { identity: ['vault', 'certificate'] }` instead. Sign
   * `service` as well, because it determines the task's identity.
   */
  readonly identity?: {
    readonly jwt?: Readonly<Record<string, string>>
    readonly certificate?: string
    /** The lifetime of the JWTs and the certificate. If it is not signed, they must have their default lifetimes. */
    readonly lifetimeMs?: number
    readonly uid?: number
  }
  /**
   * The signal that the task gets when its secrets change. A task can have only the signed signal. As an exception, a
   * command that is signed with only `may` and `files` can have `SIGHUP`.
   */
  readonly secretSignal?: string
  /** The service to which the task belongs. If it is not signed, the task can belong to any service. */
  readonly service?: string
  /** How long the task has to stop before it is killed. If it is not signed, the task can have any grace period. */
  readonly stopGraceMs?: number
  /** The time limit of the task. If it is not signed, the task can have any time limit, or none. */
  readonly timeoutMs?: number
}

/** One secret file, template, variable or single value of a task. */
export interface Setting {
  /** The field and the name within it, such as `secrets: password`. */
  readonly subject: string
  /** The value of the setting in a canonical form, so that equal settings have equal strings. */
  readonly value: string
  /** The permissions that the setting needs, unless it is signed. A rule's `may` limits them in any case. */
  readonly wants?: Permissions
  /** If true, no permission can replace a signature of this value. */
  readonly needsSignature?: true
}

interface FieldRules<Value> {
  /** Validates the field, and returns its one stored form. */
  readonly read: (fields: JsonObject, name: string) => Value
  readonly settings: (value: Value, name: string) => readonly Setting[]
}

type Fields = Required<ExactFields>

const DEFAULT_MODE = 0o400
const MAX_MODE = 0o777

function readText(members: JsonObject, name: string): string {
  const text = textIn(members, name)
  if (text === '') throw new TrustError('METADATA_MALFORMED', 'signed work has an empty string; give a value')
  return text
}

const byName =
  <Value>(read: (members: JsonObject, name: string) => Value) =>
  (fields: JsonObject, field: string): Readonly<Record<string, Value>> => {
    const members = objectIn(fields, field)
    return Object.fromEntries([...members.keys()].map((name) => [name, read(members, name)]))
  }

function readSecret(secrets: JsonObject, file: string): Fields['secrets'][string] {
  const given = secrets.get(file)
  if (!isObject(given)) return readText(secrets, file)
  checkMembers(given.keys(), ['gid', 'mode', 'name', 'uid'], 'a signed secret')
  const name = readText(given, 'name')
  const mode = given.has('mode') ? countIn(given, 'mode', 0) : DEFAULT_MODE
  if (mode > MAX_MODE) throw new TrustError('METADATA_MALFORMED', 'the mode of a signed secret is above 0o777')
  const access = {
    ...(given.has('uid') ? { uid: countIn(given, 'uid', 0) } : {}),
    ...(given.has('gid') ? { gid: countIn(given, 'gid', 0) } : {}),
    ...(mode === DEFAULT_MODE ? {} : { mode }),
  }
  return Object.keys(access).length === 0 ? name : { name, ...access }
}

function readTemplate(templates: JsonObject, file: string): Fields['templates'][string] {
  const given = templates.get(file)
  if (!isObject(given)) return readText(templates, file)
  checkMembers(given.keys(), ['format', 'text'], 'a signed template')
  const text = readText(given, 'text')
  return given.has('format') ? { text, format: readText(given, 'format') } : text
}

function toSecretSetting([file, given]: readonly [string, Fields['secrets'][string]]): Setting {
  const { name, uid, gid, mode = DEFAULT_MODE } = typeof given === 'string' ? { name: given } : given
  // The names of a cluster's secrets ignore case. The paths of sources, `SOURCE:PATH`, do not.
  const value = JSON.stringify([name.includes(':') ? name : name.toLowerCase(), uid, gid, mode])
  // A program finds a secret by the name of its file, so a permission must cover that name, too.
  return { subject: `secrets: ${file}`, value, wants: { secrets: [name, file] } }
}

const toSealedSetting = (entry: readonly [string, Fields['secrets'][string]]): Setting => ({
  ...toSecretSetting(entry),
  subject: `sealed: ${entry[0]}`,
  needsSignature: true,
})

function toTemplateSetting([file, given]: readonly [string, Fields['templates'][string]]): Setting {
  const { text, format } = typeof given === 'string' ? { text: given } : given
  const value = JSON.stringify([text, format])
  return { subject: `templates: ${file}`, value, wants: { secrets: [file] }, needsSignature: true }
}

function readIdentity(fields: JsonObject, field: string): Fields['identity'] {
  const given = objectIn(fields, field)
  checkMembers(given.keys(), ['certificate', 'jwt', 'lifetimeMs', 'uid'], 'a signed identity')
  return {
    ...(given.has('jwt') ? { jwt: byName(readText)(given, 'jwt') } : {}),
    ...(given.has('certificate') ? { certificate: readText(given, 'certificate') } : {}),
    ...(given.has('lifetimeMs') ? { lifetimeMs: countIn(given, 'lifetimeMs', 1) } : {}),
    ...(given.has('uid') ? { uid: countIn(given, 'uid', 0) } : {}),
  }
}

const toIdentitySettings = ({ jwt = {}, certificate, lifetimeMs, uid }: Fields['identity']): readonly Setting[] => [
  ...Object.entries(jwt).map(([file, value]) => ({
    subject: `identity.jwt: ${file}`,
    value,
    wants: { identity: [value] },
  })),
  ...(certificate === undefined
    ? []
    : [{ subject: 'identity.certificate', value: certificate, wants: { identity: ['certificate'] } }]),
  ...(lifetimeMs === undefined
    ? []
    : [{ subject: 'identity.lifetimeMs', value: String(lifetimeMs), needsSignature: true } as const]),
  ...(uid === undefined ? [] : [{ subject: 'identity.uid', value: String(uid), needsSignature: true } as const]),
]

const withSignalPrefix = (signal: string): string => (signal.startsWith('SIG') ? signal : `SIG${signal}`)

const singleValue = (value: number | string, name: string): readonly Setting[] => [
  { subject: name, value: String(value) },
]

/** A new member of {@link ExactFields} needs one entry here. A node refuses work with an unknown member. */
const FIELDS: { readonly [Name in keyof Fields]: FieldRules<Fields[Name]> } = {
  secrets: { read: byName(readSecret), settings: (secrets) => Object.entries(secrets).map(toSecretSetting) },
  sealed: { read: byName(readSecret), settings: (secrets) => Object.entries(secrets).map(toSealedSetting) },
  templates: { read: byName(readTemplate), settings: (templates) => Object.entries(templates).map(toTemplateSetting) },
  env: {
    read: byName(textIn),
    settings: (env) =>
      Object.entries(env).map(([name, value]) => ({
        subject: `env: ${name}`,
        value,
        wants: { environment: [`${name}=${value}`] },
      })),
  },
  identity: { read: readIdentity, settings: toIdentitySettings },
  secretSignal: {
    read: (fields, name) => withSignalPrefix(readText(fields, name)),
    settings: (signal, name) => [{ subject: name, value: withSignalPrefix(signal), needsSignature: true }],
  },
  service: { read: readText, settings: singleValue },
  stopGraceMs: { read: (fields, name) => countIn(fields, name, 0), settings: singleValue },
  timeoutMs: { read: (fields, name) => countIn(fields, name, 1), settings: singleValue },
}

export const EXACT_FIELD_NAMES = Object.keys(FIELDS) as readonly (keyof ExactFields)[]

const settingsOfField = <Name extends keyof Fields>(name: Name, value: Fields[Name] | undefined): readonly Setting[] =>
  value === undefined ? [] : FIELDS[name].settings(value, name)

export const settingsOf = (fields: ExactFields = {}): readonly Setting[] =>
  EXACT_FIELD_NAMES.flatMap((name) => settingsOfField(name, fields[name]))

/**
 * Validates the exact fields of signed work, and returns them in canonical form. Empty fields are left out.
 *
 * @throws {@link TrustError} `METADATA_MALFORMED`
 */
export function readExactFields(members: JsonObject): ExactFields {
  checkMembers(members.keys(), EXACT_FIELD_NAMES, 'signed work')
  return Object.fromEntries(
    EXACT_FIELD_NAMES.filter((name) => members.has(name)).flatMap((name) => {
      const value = FIELDS[name].read(members, name)
      return settingsOfField(name, value).length === 0 ? [] : [[name, value]]
    }),
  )
}
