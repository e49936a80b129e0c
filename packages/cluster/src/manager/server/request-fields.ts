import { ClusterError } from '../../errors.ts'

/** The fields of one operation: in its JSON body, or in the query if the body is a value. */
interface Fields {
  readonly body?: readonly string[] | 'bytes'
  readonly query?: readonly string[]
}

/** `listFromManager` sends these for every list. It refuses filters itself if the answer has no pages. */
const LIST = { body: ['after', 'filters'] }
const NODE = { body: ['node'] }
const SECRET = { body: ['secret'] }
const TASK = { body: ['task'] }
const UNLOCK_KEY = { body: ['unlockKey'] }
const TOKEN = ['role', 'ttlMs', 'maxUses', 'zone']
const NEW_TASK = {
  body: ['node', 'zone', 'service', 'command', 'spec', 'secrets', 'secretSignal', 'stopGraceMs', 'templates', 'env'],
}

/** An operation that is not listed takes no field. Never remove a field, because released commands send it. */
const FIELDS: Readonly<Record<string, Fields>> = {
  'autolock/on': UNLOCK_KEY,
  'autolock/rotate': UNLOCK_KEY,
  'backup/create': { body: ['file'] },
  'ca/issuers': LIST,
  'cluster/crl': { body: ['lifeMs'] },
  'cluster/update': { body: ['certLifetimeMs', 'recoveryGraceMs', 'taskHistory'] },
  events: { query: ['follow'] },
  'node/approve': NODE,
  'node/blast-radius': { body: ['node', 'change'] },
  'node/demote': NODE,
  'node/ls': LIST,
  'node/promote': NODE,
  'node/renew': NODE,
  'node/rm': NODE,
  'node/waiting': LIST,
  'operator/issue': { body: ['name', 'csr', 'lifetimeMs'] },
  'operator/ls': LIST,
  'operator/rm': { body: ['operator'] },
  'root/rotate': { body: ['evictAfterMs', 'tokenOverlapMs', 'exposed', 'certificates', 'privateKey'] },
  'secret/create': { body: 'bytes', query: ['name', 'labels', 'zone', 'service', 'replace', 'from'] },
  'secret/explain': SECRET,
  'secret/inspect': { body: ['secret', 'versions'] },
  'secret/ls': LIST,
  'secret/offer': { body: 'bytes', query: ['secret', 'replaced'] },
  'secret/retire': { body: ['secret', 'version'] },
  'secret/rm': SECRET,
  'secret/rollback': { body: ['secret', 'to'] },
  'secret/rotation': SECRET,
  'secret/switch': { body: ['secret', 'version'] },
  'secret/update': { body: 'bytes', query: ['secret', 'keep', 'expiresInMs'] },
  'secret/versions': SECRET,
  status: { body: ['cluster'] },
  'task/inspect': TASK,
  'task/logs': { body: ['task', 'follow'] },
  'task/ls': LIST,
  'task/rm': TASK,
  'task/run': NEW_TASK,
  'task/run-to-its-end': NEW_TASK,
  'token/create': { body: TOKEN },
  'token/ls': LIST,
  'token/revoke': { body: ['token'] },
  'token/rotate': { body: [...TOKEN, 'overlapMs'] },
  unlock: { body: 'bytes' },
}

/** The operations read these as false unless they are `true`, so another type would be ignored, too. */
const BOOLEANS = ['change', 'cluster', 'exposed', 'follow', 'versions']

/** Any other name is not repeated in a message: it may be a secret in the wrong place. */
const FIELD_NAME = /^[A-Za-z]{1,24}$/

function checkNames(path: string, place: string, given: Iterable<string>, known: readonly string[]): void {
  for (const name of given) {
    if (known.includes(name)) continue
    const field = FIELD_NAME.test(name) ? `no field ${name}` : 'no such field'
    const remedy = known.length === 0 ? 'leave it out' : `its fields are ${known.join(', ')}`
    throw new ClusterError('USAGE', `the ${place} of ${path} has ${field}; ${remedy}`)
  }
}

/**
 * Refuses a field that the operation would ignore. Such a field is often a limit, and the result would have none.
 *
 * @param body - Reads the JSON body. It is not called for an operation whose body is a value.
 * @throws ClusterError `USAGE`
 */
export function checkFields(path: string, query: URLSearchParams, body: () => Readonly<Record<string, unknown>>): void {
  const fields = Object.hasOwn(FIELDS, path) ? FIELDS[path] : undefined
  const names = [...query.keys()]
  checkNames(path, 'query', names, fields?.query ?? [])
  if (new Set(names).size < names.length)
    throw new ClusterError('USAGE', `the query of ${path} has a field twice; give each field once`)
  if (fields?.body === 'bytes') return
  const given = body()
  checkNames(path, 'body', Object.keys(given), fields?.body ?? [])
  const wrong = BOOLEANS.find((name) => typeof (given[name] ?? false) !== 'boolean')
  if (wrong !== undefined) throw new ClusterError('USAGE', `the field ${wrong} of ${path} has to be true or false`)
}
