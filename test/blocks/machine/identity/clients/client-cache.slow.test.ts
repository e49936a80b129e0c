import type { Identity } from 'leastwise/identity/node'
import * as undici from 'undici'
import { expect, it } from 'vitest'
import { isCollected } from '../../../../support/garbage.ts'
import { memoryCa, testMachine } from '../../support.ts'

const CLIENTS: Record<string, (me: Identity, nodeId: string) => object> = {
  agents: (me, nodeId) => me.clientOptions({ nodeId }).agent,
  dispatchers: (me, nodeId) => me.dispatcher(undici, { nodeId }),
}

it.for(Object.entries(CLIENTS))(
  'an identity keeps 1,024 %s, and later ones while they are held',
  async ([, clientOf]) => {
    const me = await testMachine(await memoryCa())
    const clientFor = (index: number): object => clientOf(me, String(index).padStart(25, '0'))
    const references = Array.from({ length: 1025 }, (_, index) => new WeakRef(clientFor(index)))
    const heldClient = clientFor(1025)
    expect(await isCollected(references[1024]!)).toBe(true)
    expect(references[1023]!.deref()).toBe(clientFor(1023))
    expect(clientFor(1025)).toBe(heldClient)
  },
)
