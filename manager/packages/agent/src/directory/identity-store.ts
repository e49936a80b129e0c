import { readFileSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { replaceAtomically } from '@leastwise/base/node/replace-atomically.ts'
import { loadCredentials, loadRecoveryKey, saveCredentials, saveRecoveryKey } from '@leastwise/contract'
import { filesInHeldDirectory } from '@leastwise/mtls/key-file/files.ts'
import { type KeyFile, openKeyFile } from '@leastwise/mtls/key-file/key-file.ts'
import type { IdentityStore, RuleJoinRecord } from '../settings/node-storage.ts'
import { deleteTaskHistory } from '../tasks/task-history.ts'
import { deleteEvictionsFile } from './evictions.ts'
import { deleteSignedLists } from './signed-lists.ts'

/**
 * Opens a key file in the node's data directory. The directory may be writable for its group, as some volumes are. The
 * directory was already checked when it was prepared, and the caller holds it open.
 */
export const openNodeKeyFile = async (path: string): Promise<KeyFile> =>
  await openKeyFile(path, { files: filesInHeldDirectory(), allowGroupWrite: true })

/**
 * Writes JSON into a new file, which then replaces the path. The path is not opened for writing, because it may be a
 * symbolic link that another user of the volume has created.
 */
export async function replaceJsonFile(path: string, value: unknown): Promise<void> {
  const temporary = `${path}.tmp`
  rmSync(temporary, { force: true })
  await replaceAtomically(path, temporary, [Buffer.from(JSON.stringify(value))])
}

const RECORD_FILE = 'rule-join.json'

/** Reads the record of the last join by a rule. A damaged file counts as missing: the node then needs a new JWT. */
export function readRuleJoinRecord(directory: string): RuleJoinRecord | null {
  try {
    const record = JSON.parse(readFileSync(join(directory, RECORD_FILE), 'utf8')) as RuleJoinRecord
    const fields: readonly unknown[] = [record.nodeId, record.rule, record.owner, record.secret]
    return fields.every((field) => typeof field === 'string') ? record : null
  } catch {
    return null
  }
}

/** Opens the files of a node's identity in its data directory. */
export async function openIdentityFiles(directory: string): Promise<IdentityStore> {
  const file = await openNodeKeyFile(join(directory, 'node.key'))
  const joiningPath = join(directory, 'joining.key')
  const recoveryPath = join(directory, 'recovery.key')
  let privateKey: Uint8Array | undefined
  return {
    load: async () => {
      const credentials = await loadCredentials(file)
      privateKey = credentials?.privateKey
      return credentials
    },
    save: async (credentials) => {
      await saveCredentials(file, credentials)
      // A new private key makes the saved recovery key obsolete. If only the trust bundle has changed, the pending
      // recovery request stays valid.
      if (privateKey !== undefined && !Buffer.from(credentials.privateKey).equals(privateKey))
        rmSync(recoveryPath, { force: true })
      privateKey = credentials.privateKey
    },
    loadJoiningKey: async () => await loadRecoveryKey(await openNodeKeyFile(joiningPath)),
    saveJoiningKey: async (key) => {
      if (key === null) rmSync(joiningPath, { force: true })
      else await saveRecoveryKey(await openNodeKeyFile(joiningPath), key)
    },
    loadRecord: () => readRuleJoinRecord(directory),
    saveRecord: async (record) => {
      await replaceJsonFile(join(directory, RECORD_FILE), record)
    },
    deleteState: async () => {
      await deleteTaskHistory(directory)
      deleteEvictionsFile(directory)
      deleteSignedLists(directory)
      rmSync(recoveryPath, { force: true })
    },
  }
}
