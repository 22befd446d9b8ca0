// Makes the copy button of a console block copy only the commands, which console.py has found.
// Other blocks, and a console block without a prompt, are copied whole.
{
	// mdBook has no setting for this. Its button gets the text from this global function.
	const mdBook = /** @type {{ playground_text: (block: HTMLElement, hidden?: boolean) => string }} */ (
		/** @type {unknown} */ (window)
	);
	const wholeText = mdBook.playground_text;
	mdBook.playground_text = (block, hidden) => block.querySelector("code")?.dataset.commands || wholeText(block, hidden);
}
