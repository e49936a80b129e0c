// Each text of a pure function is replaced by a name that all objects inherit. It must count like any other name
// of its form.
import { errorCodeOf } from '@leastwise/base'
import { collectWarnings } from '../../support/warnings.ts'
import { runEntry, type Sweep } from '../support/entry.ts'
import { replaceIn } from '../support/values.ts'
import type { Around } from '../support/watch.ts'

const TWINS = Object.entries({ konstructor: 'constructor', __photo__: '__proto__' })

async function kindOfOutcome(call: () => unknown): Promise<string> {
  try {
    const result = await call()
    return result === null || typeof result === 'boolean' ? String(result) : typeof result
  } catch (error) {
    return errorCodeOf(error) ?? (error as Error).name
  }
}

export const inheritedNames: Sweep = async (entry, isExcepted) => {
  if (!entry.isPure) return []
  collectWarnings('')
  const repeats = new Map<string, (text: string) => unknown>()
  const around: Around = ({ name, kind }, given, proceed) => {
    const replace = (map: (value: unknown, path: string) => unknown) =>
      given.map((argument, at) => replaceIn(argument, `${name} ${at}`, map))
    replace((value, place) => {
      if (kind === 'call' && typeof value === 'string' && !repeats.has(place) && !isExcepted(place))
        repeats.set(place, (text) => proceed(replace((other, path) => (path === place ? text : other))))
      // Deeper fields belong to states, which no host writes by hand.
      return place.slice(name.length).split('.').length > 2 ? null : value
    })
    return proceed(given)
  }
  await runEntry(entry, around)
  const findings: string[] = []
  for (const [place, repeat] of [...repeats])
    for (const [ordinary, inherited] of TWINS) {
      const [expected, seen] = [
        await kindOfOutcome(() => repeat(ordinary)),
        await kindOfOutcome(() => repeat(inherited)),
      ]
      if (seen !== expected) findings.push(`${place} gives ${seen} for ${inherited}, and ${expected} for ${ordinary}`)
    }
  return findings
}
