import { lchownSync, lstatSync, readdirSync } from 'node:fs'
import { basename, dirname, join } from 'node:path'
import { setTimeout as pause } from 'node:timers/promises'
import { openTmpfsMount, tmpfsCandidates } from '@leastwise/secrets/node'
import type { AnnounceNode } from '../../contract/events.ts'
import { publicFace } from '../../errors.ts'
import { holdSocket } from '../../system/listen-alone.ts'

/** Delivery roots that workers choose by themselves. */
const ROOT = /^leastwise-[\w.-]+$/
/** Beside a delivery root, a socket that answers for as long as its worker lives, in whatever container that is. */
const SIGN = '.alive'

/** How often a worker tries to put up its sign while another one may be clearing up behind its predecessor. */
const TRIES = 50
const PAUSE_MS = 100

const uid = process.geteuid?.() ?? 0

function namesIn(directory: string): readonly string[] {
  try {
    return readdirSync(directory)
  } catch {
    // There is none here, or it is somebody else's.
    return []
  }
}

/** The delivery roots of this user, and root's view of everybody's, that have a sign; also where that is all that is left. */
function signedRoots(): readonly string[] {
  const parents = tmpfsCandidates({ name: 'any' }, uid).map((path) => dirname(path))
  const users = uid === 0 ? namesIn('/run/user').map((name) => join('/run/user', name)) : []
  return [...new Set([...parents, ...users])].flatMap((parent) =>
    namesIn(parent)
      .filter((name) => ROOT.test(name) && name.endsWith(SIGN))
      .map((name) => join(parent, name.slice(0, -SIGN.length))),
  )
}

/** Without its sign a root may be that of an earlier release's worker, and of one that lives. */
async function clear(root: string): Promise<boolean> {
  const there = { throwIfNoEntry: false } as const
  const owner = (lstatSync(root, there) ?? lstatSync(root + SIGN, there))?.uid
  if (owner === undefined || (uid !== 0 && owner !== uid)) return false
  // Whoever has the sign has the root: its worker cannot come back meanwhile.
  const takeDown = await holdSocket(root + SIGN)
  if (takeDown === null) return false
  try {
    // A worker that ended meanwhile has removed it, and opening would make it anew.
    if (lstatSync(root, there) === undefined) return false
    // The mount opens what is its own and no link.
    if (owner !== uid) lchownSync(root, uid, -1)
    await openTmpfsMount(root).remove()
    return true
  } finally {
    takeDown()
  }
}

/**
 * Says that a delivery root is in use, and wipes those of this machine whose workers are dead: their nodes may never come back.
 *
 * @returns what ends the first.
 */
export async function clearLeftovers(own: string, announce: AnnounceNode): Promise<() => void> {
  let takeDown: (() => void) | null = null
  if (ROOT.test(basename(own)))
    for (let tries = 0; takeDown === null && tries < TRIES; tries += 1) {
      takeDown = await holdSocket(own + SIGN)
      if (takeDown === null) await pause(PAUSE_MS)
    }
  for (const root of signedRoots()) {
    if (root === own) continue
    try {
      if (await clear(root)) announce({ event: 'leftovers-wiped', root })
    } catch (error) {
      announce({ event: 'wipe-failed', root, ...publicFace(error) })
    }
  }
  return takeDown ?? ((): void => undefined)
}
