// Reduces the error of a database driver to its code and message. The original error may hold records or passwords.

import type { ReadyStore } from './store-options.ts'

interface ErrorFields {
  readonly code?: unknown
  readonly message?: unknown
  readonly cause?: unknown
  /** Sequelize has the driver's error here. */
  readonly parent?: unknown
  /** TypeORM has it here. */
  readonly driverError?: unknown
}

const MAX_CAUSES = 5
const MAX_REASON_CHARS = 300
/** Knex puts the statement with its values before the message. */
const QUOTED_STATEMENT = /^(?:SELECT|INSERT|WITH|DELETE|CREATE|DO) [\s\S]* - /

/** Returns the code and the message of the driver's error, which an ORM may have wrapped. */
export function reasonOf(
  error: unknown,
  depth: number = MAX_CAUSES,
): { readonly code: string; readonly message: string } {
  const { code, message = error, parent, driverError, cause = parent ?? driverError } = Object(error) as ErrorFields
  if (typeof cause === 'object' && cause !== null && depth > 0) return reasonOf(cause, depth - 1)
  return {
    code: typeof code === 'string' || typeof code === 'number' ? String(code) : '',
    message: String(message).replace(QUOTED_STATEMENT, '').slice(0, MAX_REASON_CHARS),
  }
}

/** Whether the code and the message of the driver's error match, with a space between them. */
export function hasReason(error: unknown, pattern: RegExp): boolean {
  const { code, message } = reasonOf(error)
  return pattern.test(`${code} ${message}`)
}

/** The error has no `cause`, because the errors of drivers hold the record. Without an unlock key, that is a secret. */
function throwPlainError(error: unknown): never {
  const { code, message } = reasonOf(error)
  const plain = new Error(message.includes(code) ? message : `${code} ${message}`.trim())
  throw code === '' ? plain : Object.assign(plain, { code })
}

/** Makes each method reject with the reason of the database. */
export const withPlainErrors = (store: ReadyStore): ReadyStore => ({
  read: async (name, from) => await store.read(name, from).catch(throwPlainError),
  append: async (name, index, record) => await store.append(name, index, record).catch(throwPlainError),
  trim: async (name, before) => await store.trim(name, before).catch(throwPlainError),
})
