/** The method by which a secret's value is escaped in a file. `none` writes it unchanged. */
export type Escape = 'configparser' | 'ini' | 'ini-quoted' | 'json' | 'none' | 'shell' | 'url' | 'yaml'

/** A position in a template at which the value of a secret is inserted, and how the value is escaped there. */
export interface Placeholder {
  /** The name of the secret's file in the task. It selects the secret to insert. */
  readonly file: string
  readonly as: Escape
  /**
   * Only in a `.env` file, where the quotes are chosen when the value is known. It says which quotes can be changed:
   *
   * - `value`: the nearest `'` parts before and after the placeholder enclose the whole value of a variable.
   * - `part`: the two adjacent parts are quotes around only this secret.
   * - `quoted`: like `part`, but inside a value in double quotes.
   */
  readonly env?: 'part' | 'quoted' | 'value'
  /**
   * True if the `.env` file uses shell syntax. A value that Node and dotenv would misread is then quoted for a shell,
   * with a warning instead of an error.
   */
  readonly orShell?: true
  /**
   * How to write a percent sign, which Python's `configparser` reads as the start of a reference. `doubled` writes
   * `%%`. `refused` writes it unchanged, with a warning.
   */
  // Stored templates have the name `refused`, so it stays.
  readonly percent?: 'doubled' | 'refused'
}

/**
 * A parsed template of a configuration file: pieces of text, and placeholders for the values of secrets.
 */
export type Template = readonly (string | Placeholder)[]
