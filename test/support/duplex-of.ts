import { Duplex, type Readable, type Writable } from 'node:stream'

/** Joins two streams of Node into one. The types of `Duplex.from` show such a pair only for web streams. */
export const duplexOf = (pair: { readonly readable: Readable; readonly writable: Writable }): Duplex =>
  Duplex.from(pair as never)
