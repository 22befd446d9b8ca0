"""Prints the incompatible changes in an XML report of japicmp, as lines "NAME: CHANGE".

Usage: api-java.py REPORT
"""

import sys
from xml.etree import ElementTree


def changes(element: ElementTree.Element, path: str) -> list[str]:
    found = element.iterfind(f"{path}/compatibilityChange")
    return [c.attrib["type"] for c in found if "false" in (c.get("binaryCompatible"), c.get("sourceCompatible"))]


def findings(java_class: ElementTree.Element) -> list[str]:
    name = java_class.attrib["fullyQualifiedName"].replace("$", ".")
    if java_class.get("changeStatus") == "REMOVED":
        return [f"{name}: CLASS_REMOVED"]
    found = []
    for path in [".", "superclass", "interfaces/interface"]:
        found += [f"{name}: {change}" for change in changes(java_class, f"{path}/compatibilityChanges")]
    for path in ["constructors/constructor", "methods/method", "fields/field"]:
        for member in java_class.iterfind(path):
            member_name = f"{name}.{member.attrib['name']}"
            found += [f"{member_name}: {change}" for change in changes(member, ".//compatibilityChanges")]
    # japicmp's verdict on the class holds, even if it gives its reason in another place.
    if not found and "false" in (java_class.attrib["binaryCompatible"], java_class.attrib["sourceCompatible"]):
        return [f"{name}: incompatible"]
    return found


if __name__ == "__main__":
    for each_class in ElementTree.parse(sys.argv[1]).iterfind("classes/class"):
        for finding in findings(each_class):
            print(finding)
