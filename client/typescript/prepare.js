// Builds dist/ when npm installs or packs this folder or the repository. npm does not install the compiler first.
import { execSync } from "node:child_process";
import { existsSync } from "node:fs";

process.chdir(import.meta.dirname);
// The settings of the calling npm are inherited, and these would misdirect the install.
const own = "--prefix=. --global=false --location=project --dry-run=false --include=dev --include=optional";
if (!existsSync("node_modules/typescript")) {
	execSync(`npm ci --ignore-scripts --no-audit --no-fund ${own}`, { stdio: ["ignore", 2, 2] });
}
execSync("npm run --prefix=. --global=false build", { stdio: ["ignore", 2, 2] });
