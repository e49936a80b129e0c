import assert from 'node:assert/strict'
import { setTimeout as sleep } from 'node:timers/promises'

const PATIENCE_MS = 60_000

type Reading<Value> = Value | undefined | false

/** Reads again until there is a value. */
export async function waitFor<Value>(
  what: string,
  read: () => Reading<Value> | Promise<Reading<Value>>,
): Promise<Value> {
  const deadline = performance.now() + PATIENCE_MS
  for (;;) {
    const value = await read()
    if (value !== undefined && value !== false) return value
    assert.ok(performance.now() < deadline, `waited in vain for ${what}`)
    await sleep(25)
  }
}

/** Returns the code, after the attempt has failed with it. */
export async function expectRefusal(code: string, attempt: Promise<unknown>): Promise<string> {
  await assert.rejects(attempt, { code })
  return code
}
