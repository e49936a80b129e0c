// The files of a member.

import { existsSync, readdirSync } from 'node:fs'
import { readFile, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { openRaftStorage } from 'leastwise/raftlog/node'
import type { RaftStorage } from './adapter.ts'
import { DIRECTORY } from './settings.ts'

export const LOG_DIRECTORY = `${DIRECTORY}/log`
/** The identity for the other members. */
export const MEMBER_DIRECTORY = `${DIRECTORY}/member`
/** The identity for the workers. A member creates it at its first start, before it gets a vote. */
export const SERVER_DIRECTORY = `${DIRECTORY}/server`
const MEMBER_FILE = `${DIRECTORY}/member.json`
const LOST_LOG = `${DIRECTORY} has lost its log; evict this member, and join again`

/** A new volume has this folder, which only root can read. */
const LOST_AND_FOUND = 'lost+found'

interface MemberFile {
  nodeId: string
  url: string
}

export function hasFiles(directory: string): boolean {
  if (!existsSync(directory)) return false
  const entries = readdirSync(directory, { withFileTypes: true }).filter(({ name }) => name !== LOST_AND_FOUND)
  return entries.some((entry) => !entry.isDirectory() || hasFiles(join(directory, entry.name)))
}

export function checkIsNoMember(): void {
  if (existsSync(MEMBER_FILE)) throw new Error(`${DIRECTORY} already belongs to a cluster`)
}

/** This is the last step of a setup, so a member never starts on half of one. */
export async function writeMemberFile(member: MemberFile): Promise<void> {
  await writeFile(MEMBER_FILE, JSON.stringify(member), { flush: true })
}

export async function readMemberFile(): Promise<MemberFile> {
  if (!existsSync(MEMBER_FILE)) throw new Error(`${DIRECTORY} belongs to no cluster; run setup.ts first`)
  return JSON.parse(await readFile(MEMBER_FILE, 'utf8'))
}

/**
 * Opens the log that the setup has created. With a new log, this member could vote twice in one term, or elect a leader
 * that lacks confirmed changes.
 */
export async function openMemberLog(unlockKey: string | string[]): Promise<RaftStorage> {
  // `openRaftStorage` would create a log here.
  if (!hasFiles(LOG_DIRECTORY)) throw new Error(LOST_LOG)
  const storage = await openRaftStorage({ directory: LOG_DIRECTORY, unlockKey })
  // Only a member that has just joined has never stored a term.
  const isReplaced = storage.hardState.term === 0 && hasFiles(SERVER_DIRECTORY)
  if (!isReplaced) return storage
  await storage.close()
  throw new Error(LOST_LOG)
}
