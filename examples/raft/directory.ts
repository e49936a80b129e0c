// The files of a member.

import { existsSync } from 'node:fs'
import { readFile, writeFile } from 'node:fs/promises'
import { DIRECTORY } from './settings.ts'

export const LOG_DIRECTORY = `${DIRECTORY}/log`
/** The identity for the other members. */
export const MEMBER_DIRECTORY = `${DIRECTORY}/member`
/** The identity for the workers. */
export const SERVER_DIRECTORY = `${DIRECTORY}/server`
const MEMBER_FILE = `${DIRECTORY}/member.json`

interface MemberFile {
  nodeId: string
  url: string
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
  // With a new log, this member could vote twice in one term.
  if (!existsSync(LOG_DIRECTORY)) throw new Error(`${DIRECTORY} has lost its log; evict this member, and join again`)
  return JSON.parse(await readFile(MEMBER_FILE, 'utf8'))
}
