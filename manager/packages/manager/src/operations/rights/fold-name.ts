/**
 * Returns one text for all spellings of a name. They may differ in letter case, in the Unicode form, in white space, and
 * in characters that are not shown.
 */
export const foldName = (name: string): string =>
  /^[!-~]*$/.test(name)
    ? name.toLowerCase()
    : name
        .replace(/\p{Default_Ignorable_Code_Point}/gu, '')
        .normalize('NFKD')
        .toLowerCase()
        // The way through upper case joins ß with ss, and the two forms of sigma.
        .toUpperCase()
        .toLowerCase()
        // The Turkish İ has become an i with a second dot.
        .replaceAll('i\u0307', 'i')
        .normalize('NFKC')
        .replace(/\s+/g, ' ')
        .trim()
