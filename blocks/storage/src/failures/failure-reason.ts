import { errorCodeOf } from '@leastwise/base/errors/coded-errors.ts'

/** The limit for each of the two messages in a reason. */
const MAX_MESSAGE_CHARS = 200
/** A chain of causes may be a circle. */
const MAX_CAUSES = 8
/** The start of a message that quotes a query, as those of Drizzle and Knex do. */
const QUERY =
  /^\s*(failed query:|(select|with|update|create)\s[^]*\b(from|set|table)\b|(insert|delete)\s+(into|from)\b)/i

/**
 * A store says that it has no room with the code `DISK_FULL`. It may also pass on its driver's error, so the codes of
 * PostgreSQL, MariaDB, MongoDB, our client of etcd and the system count too.
 */
const FULL_CODES = /^(?:DISK_FULL|53100|ER_RECORD_FILE_FULL|ER_DISK_FULL|14031|ETCD_FULL|ENOSPC|EDQUOT)$/
/** Redis, `node:sqlite` and other clients of etcd have no such code. */
const FULL_PHRASES =
  /OOM command not allowed|database or disk is full|MISCONF Errors writing to the AOF file: No space left|mvcc: database space exceeded/
/** PostgreSQL may translate its messages, so its codes for "read-only" and "denied" are listed too. */
const REFUSED =
  /\b(?:is full|no space|ENOSPC|EDQUOT|OOM|read.?only|denied|not authorized|NOPERM|NOREPLICAS|MISCONF|25006|42501)\b/i
const UNANSWERED = /timed?.?out|connection|socket|ECONN|EPIPE/i

type Failure = Readonly<Partial<Record<'cause' | 'code' | 'errors' | 'message' | 'original', unknown>>>

/** Sequelize has the driver's error in `original`. Node has one error for each address of a host in `errors`. */
function causeOf({ cause, original, errors }: Failure): unknown {
  return cause ?? original ?? (Array.isArray(errors) ? errors[0] : undefined)
}

function chainOf(error: unknown): unknown[] {
  const chain: unknown[] = []
  for (let cause = error; cause !== undefined && cause !== null && chain.length < MAX_CAUSES; cause = causeOf(cause))
    chain.push(cause)
  return chain
}

/** Returns the message of one error with its code, but without a query or a password. */
function wordsOf(error: unknown): string {
  const { message, code } = typeof error === 'string' ? { message: error, code: null } : (Object(error) as Failure)
  let text = typeof message === 'string' ? message : ''
  // Knex puts the query and " - " before the driver's message.
  if (QUERY.test(text.slice(0, 1000))) text = /^failed query:/i.test(text) ? '' : (text.split(' - ').at(-1) ?? '')
  text = text
    .slice(0, 2 * MAX_MESSAGE_CHARS)
    .replace(/:\/\/[^\s/]*@/g, '://')
    .replace(/[\s\p{Cc}]+/gu, ' ')
    .trim()
    .slice(0, MAX_MESSAGE_CHARS)
  if (typeof code !== 'string' || !/^\w{1,40}$/.test(code) || text.includes(code)) return text
  return text === '' ? code : `${text}, ${code}`
}

/**
 * Says in one line why a call of the application's store has failed: with the application's own words, and those of the
 * last cause.
 */
export function reasonOfStoreFailure(error: unknown): string {
  const said = chainOf(error).map(wordsOf)
  const first = said[0] ?? ''
  const last = said.findLast((words) => words !== '') ?? 'no reason given'
  if (last.includes(first)) return last
  return first.includes(last) ? first : `${first}: ${last}`
}

/** Returns an error with only the driver's code and reason. It lacks the query's parameters, and any quoted data. */
export function withoutQuery(error: unknown): Error {
  const chain = chainOf(error) as readonly Failure[]
  const words = chain.map(wordsOf).findLast((phrase) => phrase !== '') ?? ''
  const code = chain
    .map((failure) => failure.code)
    .findLast((failureCode) => typeof failureCode === 'string' || typeof failureCode === 'number')
  const plain = new Error(words.replace(/ clear \S+|[\w+/=]{40,}|(?:\b[\da-f]{1,3}[,:" ]+){16,}/gi, ' … '))
  return code === undefined ? plain : Object.assign(plain, { code })
}

/** Whether the database says that it has no room. The match is exact, because a read-only copy must not pass as full. */
export const isStoreFull = (error: unknown): boolean =>
  chainOf(error).some(
    (failure) =>
      FULL_CODES.test(errorCodeOf(failure) ?? String((failure as Failure).code)) || FULL_PHRASES.test(wordsOf(failure)),
  )

/** Whether a ready-made store has refused a record for its size, without sending it. */
export const isRecordTooLarge = (error: unknown): boolean =>
  chainOf(error).some((failure) => errorCodeOf(failure) === 'ENTRY_TOO_LARGE')

/** Whether the database has refused a write as full, read-only or denied. The record then cannot arrive later. */
export function isRefusedWrite(error: unknown): boolean {
  const words = wordsOf(chainOf(error).at(-1))
  return isStoreFull(error) || isRecordTooLarge(error) || (REFUSED.test(words) && !UNANSWERED.test(words))
}
