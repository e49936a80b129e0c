import * as fc from 'fast-check'
import { expect } from 'vitest'
import { settle } from '../laws.ts'
import { MACHINES, type Machine, ZONES } from '../model.ts'
import { type Command, command } from './command.ts'
import { backUp, restore } from './restores.ts'

const SERVICE = 'till'

const toggleGrant = (machine: Machine): Command =>
  command(`grant an identity to the zone ${ZONES[machine]}, or revoke it`, async ({ identityZones }, system) => {
    const [{ identities }, zone] = [await system.manager(), ZONES[machine]]
    if (identityZones.delete(zone)) await identities.revoke({ service: SERVICE, zone })
    else {
      await identities.grant({ service: SERVICE, zone })
      identityZones.add(zone)
    }
  })

/** The program keeps the TLS options. The laws then say when those have a certificate. */
const useIdentity = (machine: Machine): Command =>
  command(`ask for the identity on node ${machine}`, async (model, system) => {
    await settle(model, system)
    const [{ node }, zone] = [system.machines[machine], ZONES[machine]]
    const use = async (): Promise<void> => {
      if (node !== null) model.identityUsers.push({ node, zone, options: (await node.identity(SERVICE)).tls() })
    }
    let refusal = await system.refusalOf(use())
    for (let tries = 0; refusal === 'MANAGER_UNREACHABLE' && tries < 20; tries += 1) {
      await system.testbed.advance(5000)
      refusal = await system.refusalOf(use())
    }
    expect(refusal, 'the request for an identity').toBe(model.identityZones.has(zone) ? null : 'IDENTITY_NOT_GRANTED')
  })

/** Random commands rarely come in this order, in which a restore undoes a grant or a revocation that a node has seen. */
const loseChange = (machine: Machine): Command =>
  command(`back up, change the identity of node ${machine}, and restore`, async (model, system) => {
    await useIdentity(machine).run(model, system)
    await backUp(model, system)
    for (const step of [toggleGrant(machine), useIdentity(machine), restore]) await step.run(model, system)
    await settle(model, system)
  })

export const identityCommands: readonly fc.Arbitrary<Command>[] = [toggleGrant, useIdentity, loseChange].map((make) =>
  fc.constantFrom(...MACHINES).map(make),
)
