import { reasonOfStoreFailure } from '@leastwise/storage/failures/failure-reason.ts'
import { expect, it } from 'vitest'

const coded = (message: string, code: string): Error => Object.assign(new Error(message), { code })
const refused = coded('connect ECONNREFUSED 127.0.0.1:5432', 'ECONNREFUSED')
const circle = new Error('circle')
circle.cause = circle

it.each([
  ['a plain error', new Error('no route'), 'no route'],
  ['a string', 'no route', 'no route'],
  ['nothing', undefined, 'no reason given'],
  ['an error with a code', coded('database is locked', 'SQLITE_BUSY'), 'database is locked, SQLITE_BUSY'],
  ['a query with a cause', new Error('Failed query: select 1\nparams: x', { cause: refused }), refused.message],
  [
    'a long query before the reason',
    new Error(`insert into r values (X'${'ab'.repeat(9000)}') - disk full`),
    'disk full',
  ],
  [
    'a wrapped error',
    new Error('my store', { cause: new Error('x', { cause: refused }) }),
    `my store: ${refused.message}`,
  ],
  [
    'an error that repeats its cause',
    new Error(`down: ${refused.message}`, { cause: refused }),
    `down: ${refused.message}`,
  ],
  [
    'an error in original',
    Object.assign(new Error('Validation error'), { original: new Error('null') }),
    'Validation error: null',
  ],
  ['an error for each address', new AggregateError([refused]), refused.message],
  ['an address with a password', new Error('cannot reach redis://app:heron@db:6379'), 'cannot reach redis://db:6379'],
  ['several lines', new Error('one\n\u001btwo'), 'one two'],
  ['a circle of causes', circle, 'circle'],
])('the reason of a failed call of a store is found in %s', (_, error, reason) => {
  expect(reasonOfStoreFailure(error)).toBe(reason)
})
