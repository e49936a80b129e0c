import { systemClock } from '@leastwise/base/node/clock.ts'
import { errorCodeOf } from '@leastwise/contract'
import type { GrantAccess } from '../secrets/granted/granted-files.ts'
import { type AddProgram, shareReceipts } from '../secrets/receipts/shared-receipts.ts'
import type { NodeSettings } from '../settings/node-settings.ts'
import { runNode } from '../startup/run-node.ts'
import type { FileSharing } from './messages.ts'
import { runMultiProcessNode } from './run-shared-node.ts'
import { createFileClient, createFileServer, type FileClient } from './shared-files.ts'

export { readStoredManagers } from '../directory/node-directory.ts'
export { isLostAt } from '../joining/lost-identity.ts'

/** Waits until the node has these granted secrets, and returns them in the form that files are made from. */
export type OpenGrantedFiles = FileClient['open']

/**
 * Runs the node of `leastwise run`, which several of its processes may share. A node that leaves the cluster at its end
 * is not shared, and neither is one in a directory that other users can write.
 */
export function runNodeWithSharedFiles(
  given: Omit<NodeSettings, 'onGrants'>,
  { isAlone }: { readonly isAlone: boolean },
) {
  const client = createFileClient((given.clock ?? systemClock).now)
  let node: { readonly grants: GrantAccess; readonly addProgram: AddProgram } | null = null
  const sharing: FileSharing = {
    client,
    serve: (send, values) => node && createFileServer(node.grants, node.addProgram, send, values),
  }
  const onGrants = (grants: GrantAccess): void => {
    node = { grants, addProgram: shareReceipts(grants) }
  }
  const runAlone = async (): ReturnType<typeof runNode> => {
    const joined: NodeSettings['joined'] = (member) => {
      client.connect(sharing.serve(client.take)?.take ?? null)
      given.joined?.(member)
    }
    return await runNode({ ...given, onGrants, joined })
  }
  const runShared = async (): ReturnType<typeof runNode> =>
    await runMultiProcessNode({ ...given, onGrants, multiProcess: true }, sharing).catch(async (error: unknown) => {
      if (errorCodeOf(error) !== 'DATA_DIRECTORY_OPEN') throw error
      return await runAlone()
    })
  return { openFiles: client.open, ended: isAlone ? runAlone() : runShared() }
}
