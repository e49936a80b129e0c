/** The limit for each of the two messages in a reason. */
const MAX_MESSAGE_CHARS = 200
/** A chain of causes may be a circle. */
const MAX_CAUSES = 8
/** The start of a message that quotes a query, as those of Drizzle and Knex do. */
const QUERY =
  /^\s*(failed query:|(select|with|update|create)\s[^]*\b(from|set|table)\b|(insert|delete)\s+(into|from)\b)/i

type Failure = Readonly<Partial<Record<'cause' | 'code' | 'errors' | 'message' | 'original', unknown>>>

/** Sequelize has the driver's error in `original`. Node has one error for each address of a host in `errors`. */
function causeOf({ cause, original, errors }: Failure): unknown {
  return cause ?? original ?? (Array.isArray(errors) ? errors[0] : undefined)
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

/** Says in one line why a call of the host's store has failed: with the host's own words, and those of the last cause. */
export function reasonOfStoreFailure(error: unknown): string {
  const said: string[] = []
  for (let each = error; each !== undefined && each !== null && said.length < MAX_CAUSES; each = causeOf(each))
    said.push(wordsOf(each))
  const [first = '', last = 'no reason given'] = [said[0], said.findLast((words) => words !== '')]
  if (last.includes(first)) return last
  return first.includes(last) ? first : `${first}: ${last}`
}
