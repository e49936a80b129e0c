import { fieldsOf, isCallable, isData, isObject, isParsed } from '../support/values.ts'

/** Each value that a run has shown to the host, by its path. */
export type Outcome = Map<string, unknown>

export function record(outcome: Outcome, path: string, value: unknown): void {
  if (value instanceof Uint8Array) {
    outcome.set(path, Buffer.from(value).toString('hex'))
    // Random bytes differ in each run, but this does not.
    outcome.set(`${path} is wiped`, value.length > 3 && value.every((byte) => byte === value[0]))
  } else if (value instanceof Error) outcome.set(path, `error ${String(Reflect.get(value, 'code') ?? value.name)}`)
  else if (isData(value) || (isObject(value) && isParsed(value)))
    for (const [key, field] of fieldsOf(value)) record(outcome, `${path}.${key}`, field)
  else outcome.set(path, isObject(value) || isCallable(value) ? typeof value : value)
}

export const differing = (one: Outcome, other: Outcome, paths = [...one.keys(), ...other.keys()]): string[] =>
  paths.filter((path) => !Object.is(one.get(path), other.get(path)))

const ROUNDS = 10

/** Ids, signatures and times differ by chance. So a path counts only if each disturbed run changes it, and no other. */
export async function lastingDifferences(
  expected: Outcome,
  disturbed: () => Promise<Outcome>,
  undisturbed: () => Promise<Outcome>,
): Promise<string[]> {
  let paths = differing(expected, await disturbed())
  for (let round = 0; round < ROUNDS && paths.length > 0; round += 1) {
    const byChance = new Set(differing(expected, await undisturbed(), paths))
    paths = paths.filter((path) => !byChance.has(path))
    if (paths.length > 0) paths = differing(expected, await disturbed(), paths)
  }
  return paths
}
