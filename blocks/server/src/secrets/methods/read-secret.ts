// Decides who reads a secret without a task: only a current member in one of the secret's zones, and nobody if the
// secret is for services. No error quotes the name, the zones or the services of a secret, because an application may
// pass its message on to the node.

import { checkArgument, checkNoInheritedZone, STRING } from '@leastwise/base'
import { secretByName } from '@leastwise/secrets/catalogue/catalogue-queries.ts'
import { type CataloguedSecret, partsOf } from '@leastwise/secrets/catalogue/catalogue-state.ts'
import { allowsService } from '@leastwise/secrets/catalogue/reach.ts'
import { SecretsError } from '@leastwise/secrets/errors.ts'
import type { SecretsState } from '../state/secrets-state.ts'
import type { OpenSecrets } from '../state/secrets-types.ts'
import type { ServerParts } from '../state/server-parts.ts'

function nodeIdOf(peer: Parameters<OpenSecrets['read']>[0], ownClusterId: string): string {
  const { nodeId, clusterId } = Object(peer) as Partial<typeof peer>
  if (typeof nodeId !== 'string' || clusterId !== ownClusterId)
    throw new TypeError(
      'secrets.read: peer is not a node of the same CA; give the result of identity.peerOf, as in secrets.read(me.peerOf(request), name). Only nodes can read, so keep a secret of the server itself in its configuration or in openJournal',
    )
  return nodeId
}

/** Returns the secret with this id. Throws unless it exists in this state, and a node of the zone may read it. */
function secretForZone(state: SecretsState, secretId: string | undefined, zone: string | undefined): CataloguedSecret {
  const secret = secretId === undefined ? undefined : partsOf(state.catalogue).secrets.get(secretId)
  if (secret === undefined)
    throw new SecretsError('SECRET_UNKNOWN', 'no secret has this name; choose a name from secrets.list()')
  // The reader is a node, which belongs to no service.
  if (!allowsService(secret.services, undefined))
    throw new SecretsError(
      'SECRET_WRONG_SERVICE',
      'read refuses a secret with services, because a node is no service; grant the secret to a task of one of them',
    )
  if (secret.zones === undefined)
    throw new SecretsError(
      'SECRET_WRONG_ZONE',
      "read refuses a secret without zones, because each node could get it; call secrets.setZones(name, ['ZONE']), and let the nodes join with a token of that zone",
    )
  if (!secret.zones.some((allowedZone) => allowedZone === zone))
    throw new SecretsError(
      'SECRET_WRONG_ZONE',
      `the secret is not for a node ${zone === undefined ? 'without a zone' : `of the zone ${zone}`}; run the job on a node that has joined with a token for one of the secret's zones`,
    )
  return secret
}

/**
 * Creates the method `read`.
 *
 * @param sync - Returns the state after all changes that any process had stored before the call.
 */
export function readSecret(
  { ca, memory, stored, emit }: ServerParts,
  sync: () => Promise<SecretsState>,
): OpenSecrets['read'] {
  return async (peer, name) => {
    const nodeId = nodeIdOf(peer, ca.clusterId)
    checkArgument('secrets.read', 'name', name, STRING)

    // The CA is read last. Otherwise a value that was put after an eviction could reach the evicted node.
    const state = await sync()
    const node = await ca.node(nodeId)
    // A node or a secret without a zone lacks that field, so this throws if `Object.prototype` is polluted with one.
    checkNoInheritedZone()
    // An event names only a stored secret, because an application may give a value in place of the name.
    let storedName: string | undefined
    try {
      if (node === null || memory.isEvicted(nodeId) === true)
        throw new SecretsError(
          'NODE_UNKNOWN',
          'the node is evicted, or the CA was restored from a backup that lacks it; let it join again',
        )
      const details = secretByName(state.catalogue, name)
      storedName = details?.name
      const secret = secretForZone(state, details?.id, node.zone)
      // A removal or a new limit may have resolved during the wait for the CA. So the newest state must allow the read too.
      secretForZone(stored.state(), secret.id, node.zone)

      emit?.({ event: 'secrets-sent', nodeId, secrets: [{ name: secret.name, version: secret.valueVersion }] })
      // `Buffer.from` would put the value into Node's shared pool.
      return secret.value.expose((bytes) => Buffer.alloc(bytes.length, bytes))
    } catch (error) {
      if (error instanceof SecretsError)
        emit?.({ event: 'secret-refused', code: error.code, nodeId, secret: storedName })
      throw error
    }
  }
}
