import { createBackoff, createDeadline } from '@leastwise/base'
import { asError, errorCodeOf, toPublicError } from '@leastwise/contract'
import { SecretsError } from '@leastwise/secrets/errors.ts'
import type { GrantAccess } from '../secrets/granted/granted-files.ts'
import type { HeldValue } from '../secrets/granted/granted-values.ts'
import type { NodeValues } from '../secrets/granted/node-values.ts'
import { FIRST_READ_TIMEOUT_MS } from '../secrets/granted/secret-requests.ts'

// A node keeps a value that has expired, or whose signature has ended, for the processes that have read it. Another
// process of the node must not get that value, because it would not get it on a node of its own.

const MAX_RECHECK_PAUSE_MS = 10_000

/** Returns why the newest signatures do not cover a value, or null. */
function findSignatureProblem({ sealed }: NodeValues, name: string, { sealedFile }: HeldValue): Error | null {
  try {
    if (sealedFile !== undefined) sealed?.verify(name, sealedFile)
    return null
  } catch (error) {
    return asError(error)
  }
}

/**
 * Checks a value in memory for a process that has not read it yet. A sealed value that is no longer signed may be about
 * to be replaced, so the call waits for that. An absent value passes, because the node checks it at its arrival.
 *
 * @param name - In lower case.
 * @param limit - With `unlimited`, the wait ends only when the signal aborts.
 * @throws SecretsError `SECRET_EXPIRED`; TrustError `SEALED_VALUE_REFUSED` and the other refusals of a sealed value.
 */
export async function checkFirstRead(
  values: NodeValues,
  name: string,
  signal: AbortSignal,
  limit?: 'unlimited',
): Promise<void> {
  const { find, received, sealed, clock } = values
  const findHeld = () => {
    const found = find(name)
    const held = found?.secret.values.get(found.id)
    return found && held && { ...held, name: found.secret.name, secretId: found.id.slice(found.id.indexOf('.') + 1) }
  }
  const backoff = createBackoff({ firstMs: 250, maxMs: MAX_RECHECK_PAUSE_MS })
  using patience = limit === undefined ? createDeadline(signal, FIRST_READ_TIMEOUT_MS, clock) : null
  const until = patience?.signal ?? signal
  for (let isFirst = true; ; isFirst = false) {
    if (findHeld()?.sealedFile !== undefined) await sealed?.refresh()
    signal.throwIfAborted()
    const held = findHeld()
    if (!held) return
    if (held.name === name && (held.expiresAt ?? Infinity) <= clock.now())
      throw new SecretsError('SECRET_EXPIRED', `${name}: the value of the secret has expired; update it`)
    const problem = findSignatureProblem(values, held.name, held)
    if (problem === null) return
    const facts = { secretId: held.secretId, valueVersion: held.version, ...toPublicError(problem) }
    if (isFirst) values.announce({ event: 'secret-refused', reason: 'not-signed', ...facts })
    using pause = createDeadline(until, backoff.next(), clock)
    await received.wait(pause.signal, () => findHeld()?.sealedFile !== held.sealedFile)
    if (until.aborted && !signal.aborted) throw problem
  }
}

/**
 * Checks the values for a program that is about to start. Returns a lookup that leaves out the other value of a
 * rotation, if that value is no longer signed.
 */
export async function checkValuesOfNewProgram(
  values: NodeValues,
  names: readonly string[],
  signal: AbortSignal,
): Promise<GrantAccess['find']> {
  await Promise.all(names.map(async (name) => await checkFirstRead(values, name, signal)))
  const unsigned = new Set<HeldValue>()
  for (const found of names.flatMap((name) => values.find(name) ?? []))
    for (const [id, held] of found.secret.values)
      if (id !== found.id && findSignatureProblem(values, found.secret.name, held) !== null) unsigned.add(held)
  return (name) => {
    const found = values.find(name)
    if (found === null || unsigned.size === 0) return found
    const signed = new Map([...found.secret.values].filter(([, held]) => !unsigned.has(held)))
    return { ...found, secret: { ...found.secret, values: signed } }
  }
}

/**
 * Waits until a process that has taken over the session has the values of a running program. The program keeps its
 * files meanwhile, also if a value has expired or is no longer signed. The wait ends at any other refusal.
 */
export async function awaitValuesOfRunningProgram(
  { find, request, clock }: NodeValues,
  names: readonly string[],
  signal: AbortSignal,
): Promise<void> {
  const askFor = async (name: string): Promise<void> => {
    await request(name, signal).catch(async (error: unknown) => {
      if (errorCodeOf(error) !== 'SECRET_EXPIRED') throw error
      await clock.sleep(MAX_RECHECK_PAUSE_MS, { signal })
    })
  }
  const listMissing = (): readonly string[] => names.filter((name) => find(name) === null)
  try {
    while (listMissing().length > 0) await Promise.all(listMissing().map(askFor))
  } catch {
    // The caller asks again, and reports the refusal with the secret's name.
  }
}
