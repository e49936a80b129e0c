import { ClusterError, detectTemplateFormat, MAX_TASK_MESSAGE_CHARS } from '@leastwise/contract'
import { quoteForShell } from '@leastwise/contract/system/quote-for-shell.ts'
import { formatSigningFlags } from '@leastwise/peer'
import type { Template } from '@leastwise/secrets/templates/placeholder.ts'
import type { Denial } from '@leastwise/trust'
import { formatVariableValue } from './signed-texts.ts'
import type { TaskFieldsToVerify } from './task-fields.ts'
import { UnsignedWorkError } from './unsigned-work-error.ts'

/** One reason why a task is refused. */
export interface RefusalReason extends Omit<Denial, 'code'> {
  readonly code: Denial['code'] | 'TAG_MOVED'
}

const REASON_TEXTS: Readonly<Partial<Record<RefusalReason['code'], string>>> = {
  NOT_VERIFIED: 'this node has no signed metadata that it could verify',
  NO_RULE: 'the policy has no rule for it',
  SIGNERS_MISSING: 'not all signers that the policy requires have signed it',
  SIGNED_TOO_LONG_AGO: 'its signature is older than the policy allows',
  SIGNED_IN_FUTURE: 'its signature is dated later than the clock of this machine shows',
  OTHER_ZONE: 'its signature or the policy allows it in certain zones only',
  NOT_PERMITTED: 'it was not signed with this right',
  FIELD_DIFFERS: 'a signed field is missing or has another value',
  FILE_UNKNOWN: 'a file that was signed with it cannot be read here',
  FILE_DIFFERS: 'a file differs from its signed version',
  METADATA_EXPIRED: 'the signed metadata has expired',
  TAG_MOVED: 'the tag now leads to an image that is not signed',
}

/** The refusal codes that a new signature can fix. */
const CODES_FIXABLE_BY_SIGNING: ReadonlySet<RefusalReason['code']> = new Set([
  'FIELD_DIFFERS',
  'NOT_PERMITTED',
  'NOT_SIGNED',
  'SIGNED_TOO_LONG_AGO',
  'SIGNERS_MISSING',
  'TAG_MOVED',
])

const MAX_ITEMS_LISTED_IN_REFUSAL = 4
const SHOWN_KEY_SUFFIX_CHARS = 12
/**
 * The number of characters of a refusal message that a manager keeps, not counting the error code before the message.
 */
const MAX_REFUSAL_MESSAGE_CHARS = MAX_TASK_MESSAGE_CHARS - 'TASK_UNTRUSTED: '.length

function describeUnsignedTask({ handler, image }: TaskFieldsToVerify): string {
  if (handler !== undefined) return 'this function'
  return image === undefined ? 'this command with these arguments' : 'this image with this command'
}

/**
 * Drops the general reasons `NOT_SIGNED` and `NO_RULE` if there is a more specific reason. The general reasons come
 * from signed names that do not match the task at all.
 */
function selectSpecificReasons(reasons: readonly RefusalReason[]): readonly RefusalReason[] {
  const specific = reasons.filter(({ code }) => code !== 'NOT_SIGNED' && code !== 'NO_RULE')
  return specific.length > 0 ? specific : reasons
}

const isPemKey = (signer: string): boolean => signer.includes('-----BEGIN ')

/** Formats a signer. A key is identified by the last characters of its PEM text. */
const formatSigner = (signer: string): string =>
  isPemKey(signer)
    ? `the key that ends in ${signer.replaceAll(/-----[^-]*-----|\s/g, '').slice(-SHOWN_KEY_SUFFIX_CHARS)}`
    : signer

const listMissingSigners = (reasons: readonly RefusalReason[]): readonly string[] => [
  ...new Set(reasons.flatMap(({ missing = [] }) => missing)),
]

/**
 * Formats the reasons for a refusal. Each code appears once, with the first few items that it concerns. The missing
 * signers follow.
 */
export function formatReasons(all: readonly RefusalReason[], work: TaskFieldsToVerify): string {
  const reasons = selectSpecificReasons(all)
  const format = (code: RefusalReason['code']): string => {
    const subjects = [...new Set(reasons.flatMap((one) => (one.code === code ? (one.subject ?? []) : [])))]
    const shown =
      subjects.length > MAX_ITEMS_LISTED_IN_REFUSAL
        ? [...subjects.slice(0, MAX_ITEMS_LISTED_IN_REFUSAL), 'and more']
        : subjects
    const text =
      code === 'NOT_SIGNED' ? `the operators have not signed ${describeUnsignedTask(work)}` : REASON_TEXTS[code]
    return `${code}: ${text ?? 'the signed metadata is not valid now'}${shown.map((one) => ` (${one})`).join('')}`
  }
  const texts = [...new Set(reasons.map(({ code }) => code))].map(format)
  const missing = listMissingSigners(reasons).slice(0, MAX_ITEMS_LISTED_IN_REFUSAL).map(formatSigner)
  return [...texts, ...(missing.length === 0 ? [] : [`missing signers: ${missing.join(', ')}`])].join('; ')
}

/**
 * Returns the format in which a template was parsed. Returns undefined if the file name already implies that format.
 */
function inferTemplateFormat(file: string, template: Template, command: readonly string[]): string | undefined {
  const byName = detectTemplateFormat(file, command)
  const places = template.filter((part) => typeof part !== 'string')
  const formats = places.flatMap(({ as, env, orShell, percent }) => {
    if (env !== undefined || orShell === true) return 'env'
    if (percent !== undefined) return percent === 'doubled' ? 'configparser' : 'ini'
    if (as === 'url' || as === 'ini-quoted') return []
    return as === 'ini' ? 'cnf' : as
  })
  const isIni = places.some(({ as }) => as === 'ini-quoted') && byName !== 'cnf'
  const format = formats.includes('env') ? 'env' : (formats[0] ?? (isIni ? 'ini' : byName))
  if (format === undefined) return places.length === 0 ? 'none' : 'url'
  return format === byName ? undefined : format
}

/** Returns the command line that signs exactly this task. The operator replaces the placeholders `DIR` and `NAME`. */
function formatSigningCommand(work: TaskFieldsToVerify, missing: readonly string[]): string {
  // `service`, `stopGraceMs` and `timeoutMs` need no signature. The exception is the `service` of a task with an
  // identity, because the service decides under which name the task logs in.
  const { service, stopGraceMs: _grace, timeoutMs: _limit, templates = [], variables = [], ...rest } = work
  const sources = [...templates].map(([file, template]) => {
    const format = inferTemplateFormat(file, template, work.command ?? [])
    return [file, format === undefined ? '' : { text: '', format }] as const
  })
  const env = [...variables].map(
    ([name, value]) => [name, formatVariableValue(value, (text) => text.replaceAll('{{', '{{ "{{" }}'))] as const,
  )
  const ofIdentity = service === undefined || work.identity === undefined ? {} : { service }
  const flags = formatSigningFlags({
    ...rest,
    ...ofIdentity,
    ...(work.sealed === undefined ? {} : { zone: 'ZONE' }),
    templates: Object.fromEntries(sources),
    env: Object.fromEntries(env),
  })
  const role = missing.includes('targets') ? undefined : missing.find((signer) => !isPemKey(signer))
  return `leastwise trust sign DIR NAME ${role === undefined ? '' : `${quoteForShell(`--role=${role}`)} `}${flags}`
}

/**
 * Whether all template names are plain file names. If a name were a path, the suggested signing command could read any
 * file on the operator's machine and publish it.
 */
const areTemplateNamesPlainFileNames = ({ templates = new Map() }: TaskFieldsToVerify): boolean =>
  [...templates.keys()].every((file: string) => !/[/,]/.test(file))

/**
 * Explains why `trust sign` cannot fix the refusal. Returns an empty string if the refusal reasons already explain
 * that.
 */
function explainWhySigningCannotHelp(reasons: readonly RefusalReason[], { command = [] }: TaskFieldsToVerify): string {
  if (reasons.some(({ code }) => code === 'NOT_PERMITTED')) return `; the policy's rule has to permit it, in "may"`
  if (command.length > 0 && reasons.some(({ missing }) => missing !== undefined))
    return "; the policy's rule needs a key, and a key cannot sign a command"
  if (reasons.some(({ code }) => code === 'SIGNED_TOO_LONG_AGO')) return '; the signature of a key has no date'
  return ''
}

/**
 * Returns the error for a task that may not run. If a signature would allow the task, the error message ends with the
 * command line that signs the task.
 *
 * @param failure - The reason why the metadata may be outdated, or an empty string.
 */
export function toUntrustedTaskError(
  work: TaskFieldsToVerify,
  reasons: readonly RefusalReason[],
  failure: string,
): ClusterError {
  const why = `${formatReasons(reasons, work)}${failure}`
  const specific = selectSpecificReasons(reasons)
  const unsignable = specific.filter((reason) => reason.unsignable === true)
  if (unsignable.length > 0)
    return new ClusterError('TASK_UNTRUSTED', `${why}${explainWhySigningCannotHelp(unsignable, work)}`)
  // No command is suggested that would sign a plain value in place of a sealed one.
  const lacksSealed = specific.some(
    ({ code, subject }) => code === 'FIELD_DIFFERS' && subject?.startsWith('sealed: ') === true,
  )
  if (
    lacksSealed ||
    !specific.some(({ code }) => CODES_FIXABLE_BY_SIGNING.has(code)) ||
    !areTemplateNamesPlainFileNames(work)
  )
    return new ClusterError('TASK_UNTRUSTED', why)
  const line = formatSigningCommand(work, listMissingSigners(specific))
  const paths = (work.templates?.size ?? 0) === 0 ? '' : ", with the path of each template's file as PATH"
  const whole = `${why}; to sign it${paths}: ${line}`
  // This hint is used if the signing command is too long for the message. A manager would truncate the command, and the
  // truncated command could sign a different task.
  const pointer = `${why}; to sign it, give trust sign the flags of the task, or see the worker's event task-rejected`
  return new UnsignedWorkError(whole.length <= MAX_REFUSAL_MESSAGE_CHARS ? whole : pointer, line)
}
