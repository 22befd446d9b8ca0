# shellcheck shell=bash disable=SC2154 # lib.sh sets root and work
# Runs the Java tests of a release against today's client. java.txt lists those that are left out.

# java_left_out COMMIT prints the entries of java.txt that apply to the release.
java_left_out() {
  awk -v commit="$1" '!/^#/ && ($1 == "*" || index($1, commit)) { print $2 }' "$root/.ci/released-tests.d/java.txt"
}

# released_java DIR
released_java() {
  local release=$1 commit=${1##*/} tree java entry module tests='*Test'
  if [ ! -d "$release/client/java" ]; then
    echo "$commit has no Java client."
    return 0
  fi
  need mvn
  tree=$work/java-$commit
  java=$tree/client/java
  copy "$tree" client/java LICENSE
  # The tests also read the release's vectors, and compile its examples and its README.
  for entry in "$release"/*; do
    [ -e "$tree/${entry##*/}" ] || ln -s "$entry" "$tree"
  done
  rm -rf "$java"/*/src/test "$java/examples"
  cp -R "$release"/client/java/{examples,README.md} "$java"
  for module in stile-lock stile-shedlock stile-spring stile-testing; do
    [ -d "$release/client/java/$module/src/test" ] || continue
    cp -R "$release/client/java/$module/src/test" "$java/$module/src"
  done
  cp -R "$release/client/java/test-support/src" "$java/test-support"
  # Some tests of the API import an internal class from the package that it had in their release.
  perl -pi -e 's/stilelock\.internal\.\K(?=Address;)/machine./; s/stilelock\.internal\.\K(?=Log;)/driver./' \
    "$java"/stile-lock/src/test/java/io/github/stilelock/*.java
  # "on" was their example of a wrong value.
  perl -pi -e 's/STILE_TLS, on,/STILE_TLS, maybe,/' "$java"/stile-lock/src/test/java/io/github/stilelock/*.java
  while read -r entry; do
    case $entry in
    */) rm -r "${java:?}/$entry" ;;
    *) tests+=",!$entry" ;;
    esac
  done < <(java_left_out "$commit")
  (
    cd "$java" || exit
    # A JVM for each class, because one test counts the threads of all clients.
    STILED=$root/bin/stiled quiet mvn --batch-mode --no-transfer-progress --projects '!tools' --fail-at-end \
      -DreuseForks=false -Dtest="$tests" -Dsurefire.failIfNoSpecifiedTests=false test
  )
}
