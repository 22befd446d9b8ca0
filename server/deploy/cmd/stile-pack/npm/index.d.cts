/** Returns the path of `stiled`. Throws if the package for this platform is not installed. */
export function stiledPath(): string;
