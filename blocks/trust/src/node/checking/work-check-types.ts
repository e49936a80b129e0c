import type { MetadataSource } from '../../ports.ts'

/** Options of {@link openWorkCheck}. */
export interface WorkCheckOptions {
  /** The result of `addReader`. It names the operators' root and the zone, so it must not come from the server. */
  readonly readerKey: string | Uint8Array
  /**
   * Where this worker remembers the newest signatures. It is created if it is missing. Give each worker process its
   * own, and hide it from programs. If the whole directory is lost, the worker accepts all unexpired metadata that lists
   * its key, also with work that was withdrawn since. So keep the reader key in it: a new key accepts no older metadata.
   */
  readonly directory: string
  /** Where the signed metadata comes from. That may be the server. Its `fetch` must stop reading after `maxBytes`. */
  readonly source: MetadataSource
}

/** All that a program gets, as `publisher.sign` takes it. It has no plain secret, because the server would choose it. */
export interface WorkToCheck {
  readonly command: readonly string[]
  readonly env?: Readonly<Record<string, string>>
  /** The names of the sealed secrets, by file name. */
  readonly sealed?: Readonly<Record<string, string>>
  /** Your worker must enforce it. If the operators have signed none, each limit passes. */
  readonly timeoutMs?: number
}

/** Work that the operators have signed. */
export interface CheckedWork {
  /** The opened values, for the option `files` of `task.start`. Pass it also if it is empty. */
  readonly files: ReadonlyMap<string, Uint8Array>
  /** If false, keep the program's output from the server. */
  readonly isOutputOpen: boolean
  /**
   * Checks the same work again, with new sealed files, and returns their values for `updateFiles`. It also refuses if
   * the output was open, and is not any more.
   */
  readonly recheck: (sealedFiles: ReadonlyMap<string, Uint8Array>) => Promise<ReadonlyMap<string, Uint8Array>>
}

/** The result of {@link openWorkCheck}. */
export interface WorkCheck extends AsyncDisposable {
  /**
   * Rejects unless the operators have signed this work for this zone, and each of its sealed files. It asks the source
   * first. If that fails, or takes over five seconds, the known signatures count until they expire. If the work
   * is signed with the digests of `files`, it also reads and compares those files on this machine.
   *
   * @param sealedFiles - The files of `publisher.seal`, by the file names of `work.sealed`. Others are ignored.
   * @throws {@link TrustError} `WORK_REFUSED`, `SEALED_VALUE_REFUSED`, `READER_KEY_INVALID`, `METADATA_EXPIRED`,
   *   `CLOCK_SET_BACK` or `ALREADY_CLOSED`. While no signatures are known, the error of the last refresh.
   * @throws TypeError if `work` has another member, or one of another type.
   */
  readonly check: (work: WorkToCheck, sealedFiles?: ReadonlyMap<string, Uint8Array>) => Promise<CheckedWork>
  /** Ends the refreshes, and rejects the checks that wait. A second call does nothing. */
  readonly close: () => Promise<void>
}
