import type { Secret } from './secret.ts'

/** The owner, group and permission bits of a file. With `null`, the file keeps the id of the process that writes it. */
export interface FileOwner {
  readonly uid: number | null
  readonly gid: number | null
  readonly mode: number
}

/** A secret file to write: its name, content, owner and mode. */
export interface SecretFile extends FileOwner {
  /** The name of the file, without a directory. */
  readonly name: string
  readonly value: Secret
}

/** Copies an owner, whose fields may be inherited. */
export const copyOwner = (owner: FileOwner): FileOwner => ({
  ...owner,
  uid: owner.uid,
  gid: owner.gid,
  mode: owner.mode,
})

/** Copies a list of files. The values still belong to the caller. */
export const copyFiles = (files: readonly SecretFile[]): readonly SecretFile[] =>
  files.map((file) => ({ ...copyOwner(file), name: file.name, value: file.value }))
