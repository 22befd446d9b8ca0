/** The path of this file. It is CommonJS in both builds, which have no common way to learn their place. */
export = __filename;
