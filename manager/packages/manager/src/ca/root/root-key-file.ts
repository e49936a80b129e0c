import { existsSync, rmSync } from 'node:fs'
import { dirname, resolve } from 'node:path'
import {
  ClusterError,
  formatPrivateKey,
  parsePrivateKeyFile,
  readPrivateFile,
  syncDirectory,
  writePrivateFile,
} from '@leastwise/contract'
import type { Certificate } from '@leastwise/identity/certificate/certificate.ts'
import { createNodeKey, exportPrivateKey, openSigner } from '@leastwise/identity/node/signer.ts'
import type { Signer } from '@leastwise/identity/ports.ts'
import type { LocalRootSigner } from '../../ports/root-signer.ts'
import { doNothing } from './new-root.ts'

/** The flag of `leastwise manager` that names the root key file. */
export const ROOT_KEY_FILE_FLAG = 'root-key-file'

/** The size limit for a key file. A key in PEM has a few hundred bytes. */
const MAX_ROOT_KEY_FILE_BYTES = 16 * 1024

const keyFileUsageError = (problem: string, options?: ErrorOptions): ClusterError =>
  new ClusterError('USAGE', `the file that --${ROOT_KEY_FILE_FLAG} names ${problem}`, options)

/**
 * The key of the first root is in the file `path`. The key of each later root is in a file whose name is `path` with a
 * number appended.
 */
const numberedKeyPath = (path: string, number: number): string => (number === 1 ? path : `${path}.${number}`)

const readKey = (path: string): Signer =>
  openSigner(
    parsePrivateKeyFile(
      readPrivateFile(path, MAX_ROOT_KEY_FILE_BYTES, keyFileUsageError),
      `the file that --${ROOT_KEY_FILE_FLAG} names`,
    ),
  )

/** Finds the file with a root's private key, by the public key of the root certificate. */
function findRootKey(path: string, { publicKey }: Certificate): Signer {
  for (let number = 1; existsSync(numberedKeyPath(path, number)); number += 1) {
    const signer = readKey(numberedKeyPath(path, number))
    if (Buffer.compare(signer.publicKey, publicKey) === 0) return signer
  }
  throw new ClusterError(
    'ROOT_KEY_OUTSIDE',
    `the file that --${ROOT_KEY_FILE_FLAG} names is not there, or has not the key of the root of this cluster; bring the one that has`,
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
    signer: async (root) => await Promise.resolve(findRootKey(path, root)),
    createSigner: async () => {
      let number = 1
      while (existsSync(numberedKeyPath(path, number))) number += 1
      const key = createNodeKey()
      writePrivateFile(numberedKeyPath(path, number), formatPrivateKey(exportPrivateKey(key)), (isThere, options) =>
        keyFileUsageError(isThere ? 'is there already; name a new one' : 'cannot be made there', options),
      )
      syncDirectory(dirname(path))
      return await Promise.resolve({
        signer: key,
        discard: async () => {
          rmSync(numberedKeyPath(path, number), { force: true })
          await Promise.resolve()
        },
      })
    },
    [Symbol.asyncDispose]: doNothing,
  }
}
