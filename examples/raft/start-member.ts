// Starts and stops the parts of one member, in their order.

import { once } from 'node:events'
import { chmod, rm } from 'node:fs/promises'
import { createServer, type Server } from 'node:http'
import { setTimeout as sleep } from 'node:timers/promises'
import type { BlockEvent } from 'leastwise/identity/node'
import { serveAdmin } from './admin-commands.ts'
import { type Blocks, openBlocks } from './blocks.ts'
import { waitForMajority } from './calls.ts'
import { MEMBER_DIRECTORY, openMemberLog, readMemberFile, SERVER_DIRECTORY } from './directory.ts'
import { describeError } from './http.ts'
import { createLink } from './link.ts'
import { openMemberIdentity } from './member-identity.ts'
import { createMemberServer } from './member-server.ts'
import { handOverLeadership } from './membership.ts'
import { openRaft } from './raft.ts'
import { ADMIN_SOCKET, DIRECTORY, readListenAddresses, readUnlockKeys } from './settings.ts'

const STOP_LIMIT_MS = 5000

interface MemberOptions {
  onEvent: (event: BlockEvent) => void
  /** Must end the process. */
  onRemoved: () => void
}

/** Resolves when the member votes and serves workers, which needs a majority. End the process after `stop`. */
export async function startMember({ onEvent, onRemoved }: MemberOptions) {
  const { nodeId, url } = await readMemberFile()
  const { forMembers, forWorkers } = readListenAddresses(url)
  const unlockKey = await readUnlockKeys()
  const stopping = new AbortController()
  let blocks: Blocks | undefined

  function getBlocks(): Blocks {
    if (blocks === undefined) throw new Error('this member waits for a majority')
    return blocks
  }

  // These parts need no other member. The storage also keeps a second process out of the directory.
  const storage = await openMemberLog(unlockKey)
  const [currentKey] = [unlockKey].flat()
  const raft = await openRaft({ nodeId, storage, unlockKey: currentKey, onRemoved })
  const identity = await openMemberIdentity({
    directory: MEMBER_DIRECTORY,
    unlockKey,
    raft,
    getCa: () => blocks?.ca,
    signal: stopping.signal,
  })
  const link = createLink(raft, identity, url)
  const memberServer = createMemberServer({ raft, link, identity, getBlocks })
  await once(memberServer.listen(forMembers), 'listening')
  void raft.start(link.send)
  const adminServer = createServer(serveAdmin(raft, link, getBlocks))
  await listenForAdmin(adminServer)

  // These parts need a majority.
  const { clusterId } = identity
  blocks = await openBlocks({ raft, clusterId, directory: SERVER_DIRECTORY, unlockKey, onEvent })
  const { ca, tokens, secrets, identity: server, close: closeBlocks } = blocks
  const recorded = raft.localState().members[nodeId]
  if (recorded?.serverId !== server.nodeId) {
    // This member has lost its previous second node, which the member's eviction would no longer include.
    const lostId = recorded?.serverId
    if (lostId !== undefined) await waitForMajority(() => ca.evict(lostId))
    await waitForMajority(() => raft.run({ type: 'set-server', nodeId, serverId: server.nodeId }))
  }
  const workerServer = server.serveHttps({ tokens, secrets })
  await once(workerServer.listen(forWorkers), 'listening')
  // The vote comes last, so that a new member which cannot start never counts towards the majority.
  if (!recorded?.isVoter) await waitForMajority(() => raft.run({ type: 'promote', nodeId }))

  async function finishRequests(): Promise<void> {
    await Promise.all([once(workerServer.close(), 'close'), once(adminServer.close(), 'close')])
    await closeBlocks().catch((error) => console.error(`cannot close the blocks: ${describeError(error)}`))
  }

  async function stop(): Promise<void> {
    stopping.abort()
    await handOverLeadership(raft, link)
    // Without a majority, the requests cannot finish. None of them is confirmed, so nothing is lost.
    await Promise.race([finishRequests(), sleep(STOP_LIMIT_MS)])
    await raft.stop()
    await storage.close()
  }

  return { raft, blocks, stop }
}

/** Only the user of this process, and root, can reach the socket. */
async function listenForAdmin(server: Server): Promise<void> {
  await chmod(DIRECTORY, 0o700)
  await rm(ADMIN_SOCKET, { force: true })
  await once(server.listen(ADMIN_SOCKET), 'listening')
}
