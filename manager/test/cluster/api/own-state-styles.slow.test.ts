import { createTestbed } from 'leastwise/testing'
import { onTestFinished } from 'vitest'
import { ownStateStylesContract } from '../../../../test/ports/own-state-styles.ts'

ownStateStylesContract('a manager', () => {
  const bed = createTestbed()
  onTestFinished(async () => await bed[Symbol.asyncDispose]())
  return async (decider) => {
    const own = { ...decider, decide: (_state: unknown, event: unknown) => [event] }
    const manager = await bed.openManager({ directory: 'manager', listen: '127.0.0.1:0', state: { own } })
    return { add: (event) => manager.commit('own', event), state: () => manager.state('own'), close: manager.close }
  }
})
