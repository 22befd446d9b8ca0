# shellcheck shell=bash disable=SC2154 # lib.sh sets work

# released_go RELEASE runs that release's tests in today's packages. The tests of the client are in its
# package, so the few private names that they use are translated.
released_go() {
  local tree=$work/go-${1##*/} package packages=() skipped
  copy "$tree"
  for package in client client/fence{,/fencehttp,/fencesql} client/stilecron client/examples/behaviours; do
    compgen -G "$1/$package/*_test.go" >/dev/null || continue
    rm -f "$tree/$package"/*_test.go
    cp "$1/$package"/*_test.go "$tree/$package/"
    packages+=("./$package")
  done
  skipped=$(sed -En "s/^([0-9a-f]+,)*${1##*/}(,[0-9a-f]+)* //p" .ci/released-tests.d/go.txt | xargs | tr ' ' '|')
  cd "$tree" || return
  rm client/parts_test.go # the private parts, one by one
  perl -0pi .ci/released-tests.d/go.pl client/*_test.go
  perl -pi -e 's/STILE_TLS=on/STILE_TLS=maybe/' client/*_test.go # "on" was their example of a wrong value
  cp "$OLDPWD/client/inside_test.go" client/
  # Some tests don't wait for a goroutine whose release outlasts Close (SPEC.md 13.31).
  perl -pi -e 's/w\.t\.Cleanup\(func\(\) \{ c\.Close\(\)\K/; time.Sleep(resendFor)/' client/harness_test.go
  printf 'package client\n\nimport "errors"\n\nfunc isBusy(err error) bool { return errors.Is(err, ErrBusy) }\n' >client/busy_test.go
  echo "LEFT OUT, where the release has them: ${skipped//|/ }"
  go test -vet=off -timeout 20m -skip "^($skipped)\$" "${packages[@]}"
}
