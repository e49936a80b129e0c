import * as fc from 'fast-check'
import { MACHINES, type Machine, type ModelGrant, SECRETS, type SecretName } from '../model.ts'
import { type Command, command } from './command.ts'
import { existingSecret } from './secrets.ts'

/** Grants a secret to a node, whose program then watches it. Revokes the grant if it exists. */
const toggleGrant = ([name, machine]: [SecretName, Machine]): Command =>
  command(`grant ${name} to node ${machine}, or revoke it`, async (model, system) => {
    const { manager } = await existingSecret(model, system, name)
    const { id: nodeId, node } = system.machines[machine]
    const before = model.grants.find((one) => one.name === name && one.nodeId === nodeId && !one.isRevoked)
    if (before !== undefined) {
      await manager.secrets.revoke(name, { nodeId })
      before.isRevoked = true
      return
    }
    await manager.secrets.grant(name, { nodeId })
    // An earlier watch may or may not have noticed the revocation.
    const others = model.grants.filter((one) => one.name !== name || one.nodeId !== nodeId)
    const grant: ModelGrant = { name, nodeId, node, isRevoked: false, watched: null }
    model.grants = [...others, grant]
    const watch = async (): Promise<void> => {
      for await (const value of node?.secrets.watch(name) ?? []) grant.watched = String(value)
    }
    watch().catch((error: unknown) => {
      const { code, message } = error as Error & { readonly code: string }
      system.told.push(message)
      grant.watched = code
    })
  })

const pair = fc.tuple(fc.constantFrom(...SECRETS), fc.constantFrom(...MACHINES))

export const grantCommands: readonly fc.Arbitrary<Command>[] = [1, 2].map(() => pair.map(toggleGrant))
