import { describe, expect, it } from 'vitest'
import { abortedCalls } from '../sweeps/aborted-calls.ts'
import { asyncContext } from '../sweeps/async-context.ts'
import { failingListeners } from '../sweeps/failing-listeners.ts'
import { foreignEnvironment } from '../sweeps/foreign-environment.ts'
import { inheritedNames } from '../sweeps/inherited-names.ts'
import { loggedSecrets } from '../sweeps/logged-secrets.ts'
import { reusedObjects } from '../sweeps/reused-objects.ts'
import type { Entry, Exceptions, Sweep } from './entry.ts'

export const SWEEPS = {
  reused: reusedObjects,
  context: asyncContext,
  logged: loggedSecrets,
  environment: foreignEnvironment,
  aborted: abortedCalls,
  listeners: failingListeners,
  names: inheritedNames,
} satisfies Record<string, Sweep>

export type ExceptionsBySweep = { readonly [Name in keyof typeof SWEEPS]?: Exceptions }

const patternOf = (place: string): RegExp =>
  new RegExp(`^${place.replaceAll(/[.()$]/g, String.raw`\$&`).replaceAll('*', '[^ ]*')}($|[. ])`)

export async function expectNoFinding(sweep: Sweep, swept: Entry, exceptions: Exceptions = {}): Promise<void> {
  const places = Object.keys(exceptions).flatMap((key) => key.split(', '))
  const patterns = places.map(patternOf)
  const unused = new Set(places)
  const findings = await sweep(swept, (place) => {
    const matches = places.filter((_, at) => patterns[at]!.test(place))
    for (const match of matches) unused.delete(match)
    return matches.length > 0
  })
  expect([...findings], 'fix each finding, or give its place a reason').toEqual([])
  expect([...unused], 'exceptions for places that the sweep has not met').toEqual([])
}

const declare =
  (isPure: boolean) =>
  (title: string, program: Entry['program'], exceptions: ExceptionsBySweep = {}): void => {
    describe(title, () => {
      it.each(Object.keys(SWEEPS) as (keyof typeof SWEEPS)[])('passes the sweep %s', async (name) => {
        await expectNoFinding(SWEEPS[name], { program, isPure }, exceptions[name])
      })
    })
  }

/** Adds a program to the catalogue. */
export const entry = declare(false)

/** Adds a program whose calls use no disk, network or timer. They are also repeated with a token in each wrong place. */
export const pure = declare(true)
