import { existsSync, rmSync } from 'node:fs'
import { dirname, resolve } from 'node:path'
import type { Certificate, Signer } from '@leastwise/identity'
import { createNodeKey, exportPrivateKey, openSigner } from '@leastwise/identity/node'
import { ClusterError } from '../../../errors.ts'
import { readOwnFile, syncDirectory, writeOwnFile } from '../../../system/own-file.ts'
import { formatPrivateKey, privateKeyIn } from '../../../system/private-key.ts'
import type { LocalRootSigner } from '../../ports/root-signer.ts'
import { nothing } from './new-root.ts'

/** The flag of `leastwise manager` that names the root key file. */
export const ROOT_KEY_FILE = 'root-key-file'

/** The size limit for a key file. A key in PEM has a few hundred bytes. */
const MAX_FILE_BYTES = 16 * 1024

const usage = (problem: string, options?: ErrorOptions): ClusterError =>
  new ClusterError('USAGE', `the file that --${ROOT_KEY_FILE} names ${problem}`, options)

/** The key of the first root is in the file `path`. The keys of later roots are in `path` plus a number. */
const nameOf = (path: string, number: number): string => (number === 1 ? path : `${path}.${number}`)

const readKey = (path: string): Signer =>
  openSigner(privateKeyIn(readOwnFile(path, MAX_FILE_BYTES, usage), `the file that --${ROOT_KEY_FILE} names`))

/** Finds the file with a root's private key, by the public key of the root certificate. */
function keyOf(path: string, { publicKey }: Certificate): Signer {
  for (let number = 1; existsSync(nameOf(path, number)); number += 1) {
    const signer = readKey(nameOf(path, number))
    if (Buffer.compare(signer.publicKey, publicKey) === 0) return signer
  }
  throw new ClusterError(
    'ROOT_KEY_OUTSIDE',
    `the file that --${ROOT_KEY_FILE} names is not there, or has not the key of the root of this cluster; bring the one that has`,
  )
}

/**
 * Stores the keys of this cluster's roots in files on one machine, or on a removable disk. Neither the log nor another
 * manager has these keys.
 */
export function openRootKeyFile(given: string): LocalRootSigner {
  const path = resolve(given)
  return {
    kind: 'file',
    signer: async (root) => await Promise.resolve(keyOf(path, root)),
    createSigner: async () => {
      let number = 1
      while (existsSync(nameOf(path, number))) number += 1
      const key = createNodeKey()
      writeOwnFile(nameOf(path, number), formatPrivateKey(exportPrivateKey(key)), (isThere, options) =>
        usage(isThere ? 'is there already; name a new one' : 'cannot be made there', options),
      )
      syncDirectory(dirname(path))
      return await Promise.resolve({
        signer: key,
        discard: async () => {
          rmSync(nameOf(path, number), { force: true })
          await Promise.resolve()
        },
      })
    },
    [Symbol.asyncDispose]: nothing,
  }
}
