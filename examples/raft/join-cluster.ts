// Makes this machine a member. It redeems a token at a running member, and gets a certificate and a place in Raft.

import { type RequestOptions, request } from 'node:https'
import { openIdentity } from 'leastwise/identity/node'
import { openRaftStorage } from 'leastwise/raftlog/node'
import { checkIsNoMember, LOG_DIRECTORY, MEMBER_DIRECTORY, writeMemberFile } from './directory.ts'
import { exchange } from './http.ts'
import { MEMBER } from './link.ts'
import type { JoinRequest } from './membership.ts'
import { DIRECTORY, readUnlockKey } from './settings.ts'

const SILENCE_LIMIT_MS = 30_000

/** `memberUrl` is the address of any running member. Resolves with the id of the new member. */
export async function joinCluster(url: string, memberUrl: string, token: string): Promise<string> {
  checkIsNoMember()
  const unlockKey = await readUnlockKey()

  function post(path: string, { agent }: RequestOptions, body?: JoinRequest): Promise<string> {
    const outgoing = request(memberUrl + path, { agent, method: 'POST', timeout: SILENCE_LIMIT_MS })
    outgoing.on('timeout', () => outgoing.destroy(new Error(`${memberUrl} does not answer`)))
    return exchange(outgoing, body)
  }

  const identity = await openIdentity({
    directory: MEMBER_DIRECTORY,
    unlockKey,
    token,
    // The token has the digest of this root, so it is sent to no other cluster.
    trustBundle: `${memberUrl}/trust`,
    join: (csr, tls) => post('/join', tls, { csr, token, url }),
    renew: () => Promise.reject(new Error(`this join is too old; delete ${DIRECTORY}, and begin again`)),
  })
  const { nodeId } = identity
  try {
    // Without a list, the new member would refuse the leader.
    await identity.updateEvictions(await post('/evictions', identity.clientOptions(MEMBER)))
  } finally {
    await identity.close()
  }

  // The leader fills this empty log when the member starts.
  const storage = await openRaftStorage({ directory: LOG_DIRECTORY, unlockKey })
  await storage.close()
  await writeMemberFile({ nodeId, url })
  return nodeId
}
