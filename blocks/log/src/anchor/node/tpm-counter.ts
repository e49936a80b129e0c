// A counter in the machine's TPM chip, which can only rise. With it, an anchor notices the rollback of a log.

import { type ExecFileOptions, execFile } from 'node:child_process'
import { promisify } from 'node:util'
import { optional, type Rules, readOptions, STRING } from '@leastwise/base'
import { withSafeKill } from '@leastwise/base/node/safe-kill.ts'
import type { AnchorOptions } from '@leastwise/raftlog/contract/rollback-anchor.ts'
import { RaftLogError } from '@leastwise/raftlog/errors.ts'
import { ANY_NUMBER } from '@leastwise/raftlog/port-rules.ts'
import type { MonotonicCounter } from '../counter-anchor.ts'

/** Options of {@link tpmCounter}. */
export interface TpmCounterOptions {
  /** The handle (NV index) of the counter in the TPM's non-volatile memory, such as 0x1500020. */
  readonly handle: number
  /** Selects the TPM, as the value of `TPM2TOOLS_TCTI` for tpm2-tools. Default: the machine's own TPM. */
  readonly tcti?: string
  /** The directory that holds the programs of tpm2-tools. Default: `/usr/bin`. */
  readonly programs?: string
}

const COUNTER_OPTIONS: Rules<TpmCounterOptions> = {
  handle: ANY_NUMBER,
  tcti: optional(STRING),
  programs: optional(STRING),
}

const COUNTER_BYTES = 8
// A TPM answers in some tens of milliseconds. With many concurrent callers, it can take several seconds.
const TIMEOUT_MS = 10_000
// The range of NV indices that the TPM's owner may define (TCG registry of reserved handles).
const FIRST_HANDLE = 0x01000000
const LAST_HANDLE = 0x01ffffff

async function run(program: string, args: readonly string[], options: ExecFileOptions): Promise<{ stdout: Buffer }> {
  const running = promisify(execFile)(program, args, { ...options, encoding: 'buffer' })
  withSafeKill(running.child)
  return await running
}

/**
 * Returns a monotonic counter in a TPM 2.0, for `counterAnchor`. It runs the programs of tpm2-tools. Before the first
 * use, define the counter and increment it once:
 *
 * ```sh
 * tpm2_nvdefine 0x1500020 -C o -s 8 -a "ownerread|ownerwrite|authread|authwrite|nt=counter"
 * tpm2_nvincrement 0x1500020
 * ```
 *
 * Any user of the TPM can increment the counter. That makes a good log look rolled back, but never an old log look
 * good. A counter that is removed and defined again continues above the highest value that any counter of the chip ever
 * had.
 *
 * @returns The counter. Its methods reject with `ANCHOR_UNREACHABLE` if it cannot be read or incremented.
 * @throws RangeError if the handle is not in the range of the TPM's non-volatile memory.
 */
export function tpmCounter(options: TpmCounterOptions): MonotonicCounter {
  const { handle, tcti, programs = '/usr/bin' } = readOptions('tpmCounter', options, COUNTER_OPTIONS)
  if (!Number.isInteger(handle) || handle < FIRST_HANDLE || handle > LAST_HANDLE) {
    throw new RangeError('handle must be between 0x01000000 and 0x01ffffff')
  }
  const index = `0x${handle.toString(16)}`
  const call = async (
    program: string,
    args: readonly string[],
    { signal }: AnchorOptions = {},
  ): Promise<Uint8Array> => {
    signal?.throwIfAborted()
    try {
      const { stdout } = await run(`${programs}/${program}`, [...args], {
        timeout: TIMEOUT_MS,
        env: tcti === undefined ? {} : { TPM2TOOLS_TCTI: tcti },
        ...(signal === undefined ? {} : { signal }),
      })
      return stdout
    } catch (error) {
      signal?.throwIfAborted()
      throw new RaftLogError(
        'ANCHOR_UNREACHABLE',
        'counter of the TPM cannot be used; define it, and increment it once',
        {
          cause: error,
        },
      )
    }
  }
  return {
    read: async (options) => {
      const bytes = await call('tpm2_nvread', [index, '-s', `${COUNTER_BYTES}`], options)
      if (bytes.length !== COUNTER_BYTES) {
        throw new RaftLogError('ANCHOR_UNREACHABLE', 'TPM gives no counter at this handle; give the handle of one')
      }
      return new DataView(bytes.buffer, bytes.byteOffset, COUNTER_BYTES).getBigUint64(0)
    },
    increment: async (options) => {
      await call('tpm2_nvincrement', [index], options)
    },
  }
}
