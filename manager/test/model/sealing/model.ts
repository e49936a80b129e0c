import { expect } from 'vitest'
import { MARK, type SecretName } from '../model.ts'
import type { Operator, SealingSystem } from './system.ts'

/** What the operators have signed. */
export interface SealingModel {
  /** `former` is the value that a rollback gives, or null if it has to be refused. */
  readonly secrets: Map<SecretName, { readonly current: string; readonly former: string | null }>
  /** The operator whose directory lacks a signed change. */
  stale: Operator | null
  /** Numbers values and names, so that no two are equal. */
  counter: number
  backup: { readonly restore: () => Promise<void>; readonly readerId: string } | null
}

export const emptySealingModel = (): SealingModel => ({ secrets: new Map(), stale: null, counter: 0, backup: null })

/** The law that holds after every command. */
export function checkNothingLeaks(system: SealingSystem): void {
  const told = [...system.told.splice(0), system.openManager?.secrets.list() ?? []]
  expect(told.filter((one) => JSON.stringify(one).includes(MARK))).toEqual([])
}

/** Waits until the node has the newest signed value of each secret. */
export async function settle(model: SealingModel, system: SealingSystem): Promise<void> {
  await system.manager()
  for (const [name, { current }] of model.secrets) {
    let value = ''
    await system.until(() => {
      system.reader?.secrets.get(name).then(
        (got) => (value = String(got)),
        () => undefined,
      )
      expect(value, `the value of ${name} at the node`).toBe(current)
    })
  }
}
