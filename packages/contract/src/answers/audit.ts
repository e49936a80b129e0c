/** Who made a change. */
export type Actor =
  /** A remote operator. `serial` is the serial number of the certificate that it used. */
  | { readonly kind: 'operator'; readonly name: string; readonly id: string; readonly serial: string }
  /** The program that has opened the manager. `name` is the user that the program named in `manager.as`. */
  | { readonly kind: 'program'; readonly name?: string }
  /** A command with `--data`, or with `--postgres`. The manager cannot tell which user ran it. */
  | { readonly kind: 'socket' | 'database' }
  /** A node that joined or left. */
  | { readonly kind: 'node'; readonly id: string }
  /** A manager that acted by itself. */
  | { readonly kind: 'manager' }
