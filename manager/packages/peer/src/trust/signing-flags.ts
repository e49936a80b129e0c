import { quoteForShell } from '@leastwise/contract/system/quote-for-shell.ts'
import type { ExactFields } from '@leastwise/trust'

/** The work to sign (a command, an image or a handler), as described by the flags of `trust sign`. */
export interface SignableTaskFields extends ExactFields {
  readonly handler?: string
  readonly image?: string
  readonly zone?: string
  readonly command?: readonly string[]
}

type Flag = readonly [name: string, value: string]
type SigningFlagValues = Required<Omit<SignableTaskFields, 'command'>>

/** Joins key-value pairs to a flag value such as `source=db,mode=0444`. Undefined values are left out. */
const joinKeyValuePairs = (parts: Readonly<Record<string, number | string | undefined>>): string =>
  Object.entries(parts)
    .flatMap(([name, value]) => (value === undefined ? [] : `${name}=${value}`))
    .join(',')

/** Formats a signed secret file as the value of the flag `--secret`. */
export function formatSecretReference([file, given]: readonly [string, SigningFlagValues['secrets'][string]]): string {
  const { name, uid, gid, mode = 0o400 } = typeof given === 'string' ? { name: given } : given
  const octal = mode === 0o400 ? undefined : mode.toString(8).padStart(4, '0')
  return joinKeyValuePairs({ source: name, target: file === name ? undefined : file, uid, gid, mode: octal })
}

/**
 * Formats a `--template` flag with the placeholder `PATH`, which the operator must replace with the path of the
 * template. A task stores only the name of the target file, not that path. The placeholder also ensures that a pasted
 * command never signs a template that the operator has not seen.
 */
const toTemplateFlag = ([file, given]: readonly [string, SigningFlagValues['templates'][string]]): Flag => [
  'template',
  joinKeyValuePairs({ source: 'PATH', target: file, format: typeof given === 'string' ? undefined : given.format }),
]

const formatAsSeconds = (ms: number): string => `${ms / 1000}s`

const toIdentityFlags = ({
  jwt = {},
  certificate,
  lifetimeMs,
  uid,
}: SigningFlagValues['identity']): readonly Flag[] => [
  ...Object.entries(jwt).map(([file, audience]): Flag => ['jwt', `${file}=${audience}`]),
  ...(certificate === undefined ? [] : [['certificate', certificate] as const]),
  ...(lifetimeMs === undefined ? [] : [['identity-lifetime', formatAsSeconds(lifetimeMs)] as const]),
  ...(uid === undefined ? [] : [['identity-uid', String(uid)] as const]),
]

const FLAG_BUILDERS_BY_FIELD: {
  readonly [Name in keyof SigningFlagValues]: (value: SigningFlagValues[Name]) => readonly Flag[]
} = {
  handler: (name) => [['handler', name]],
  image: (name) => [['image', name]],
  secrets: (secrets) => Object.entries(secrets).map((entry) => ['secret', formatSecretReference(entry)]),
  sealed: (secrets) => Object.entries(secrets).map((entry) => ['sealed', formatSecretReference(entry)]),
  zone: (zone) => [['zone', zone]],
  templates: (templates) => Object.entries(templates).map(toTemplateFlag),
  env: (env) => Object.entries(env).map(([name, value]) => ['env', `${name}=${value}`]),
  identity: toIdentityFlags,
  secretSignal: (signal) => [['secret-signal', signal]],
  service: (name) => [['service', name]],
  stopGraceMs: (ms) => [['stop-grace', formatAsSeconds(ms)]],
  timeoutMs: (ms) => [['timeout', formatAsSeconds(ms)]],
}

const flagsForField = <Name extends keyof SigningFlagValues>(
  name: Name,
  value: SigningFlagValues[Name] | undefined,
): readonly Flag[] => (value === undefined ? [] : FLAG_BUILDERS_BY_FIELD[name](value))

/**
 * Returns the flags and the command words to pass to `trust sign` for this work, quoted for a shell.
 *
 * @param patterns - Name patterns of additional secrets that the work may use.
 */
export function formatSigningFlags(work: SignableTaskFields, patterns: readonly string[] = []): string {
  const { command = [] } = work
  const flags = [
    ...(Object.keys(FLAG_BUILDERS_BY_FIELD) as (keyof SigningFlagValues)[]).flatMap((name) =>
      flagsForField(name, work[name]),
    ),
    ...patterns.map((pattern): Flag => ['secret', pattern]),
  ]
  // A value that begins with a dash would be read as another flag.
  const words = flags.flatMap(([name, value]) => (value.startsWith('-') ? `--${name}=${value}` : [`--${name}`, value]))
  return [...words, ...(command.length === 0 ? [] : ['--', ...command])].map(quoteForShell).join(' ')
}
