package io.github.raftsman.lts;

import java.io.IOException;
import java.io.InputStream;
import java.util.Map;
import java.util.Set;
import java.util.TreeMap;
import java.util.TreeSet;
import java.util.jar.JarFile;
import org.objectweb.asm.AnnotationVisitor;
import org.objectweb.asm.ClassReader;
import org.objectweb.asm.ClassVisitor;
import org.objectweb.asm.FieldVisitor;
import org.objectweb.asm.MethodVisitor;
import org.objectweb.asm.Opcodes;

/** Reads the public and protected API of classes from their class files, without loading them. */
final class ClassFiles {
    private static final int VISIBLE = Opcodes.ACC_PUBLIC | Opcodes.ACC_PROTECTED;

    /** Opens class files by name. Returns null if a file does not exist. */
    interface Source {
        InputStream open(String file) throws IOException;
    }

    private ClassFiles() {}

    /**
     * A class's visible members, each as a name and descriptor, and the runtime annotations of the class and its
     * members.
     */
    static final class ClassSignature extends ClassVisitor {
        final Set<String> members = new TreeSet<>();
        boolean isVisible;
        String parent;
        String[] interfaces;

        ClassSignature() {
            super(Opcodes.ASM9);
        }

        @Override
        public void visit(int version, int access, String name, String signature, String parent, String[] interfaces) {
            this.isVisible = (access & VISIBLE) != 0;
            this.parent = parent;
            this.interfaces = interfaces;
        }

        @Override
        public AnnotationVisitor visitAnnotation(String type, boolean isRuntime) {
            return annotation("", type, isRuntime);
        }

        private AnnotationVisitor annotation(String member, String type, boolean isRuntime) {
            if (!isRuntime) {
                return null;
            }
            String name = member + "@" + type.substring(type.lastIndexOf('/') + 1, type.length() - 1);
            members.add(name);
            return values(name);
        }

        /** Adds one entry for each value, so that an annotation here may allow more than the one in LTS. */
        private AnnotationVisitor values(String prefix) {
            return new AnnotationVisitor(Opcodes.ASM9) {
                @Override
                public void visit(String name, Object value) {
                    members.add(prefix + (name == null ? "" : " " + name) + "=" + value);
                }

                @Override
                public void visitEnum(String name, String type, String value) {
                    visit(name, value);
                }

                @Override
                public AnnotationVisitor visitArray(String name) {
                    return values(prefix + " " + name);
                }
            };
        }

        @Override
        public MethodVisitor visitMethod(int access, String name, String type, String signature, String[] exceptions) {
            if ((access & VISIBLE) != 0 && (access & Opcodes.ACC_SYNTHETIC) == 0) {
                members.add(name + type);
                return new MethodVisitor(Opcodes.ASM9) {
                    @Override
                    public AnnotationVisitor visitAnnotation(String annotation, boolean isRuntime) {
                        return annotation(name + type, annotation, isRuntime);
                    }
                };
            }
            return null;
        }

        @Override
        public FieldVisitor visitField(int access, String name, String type, String signature, Object value) {
            if ((access & VISIBLE) != 0 && (access & Opcodes.ACC_SYNTHETIC) == 0) {
                members.add(name + " " + type + (value == null ? "" : " = " + value));
                return new FieldVisitor(Opcodes.ASM9) {
                    @Override
                    public AnnotationVisitor visitAnnotation(String annotation, boolean isRuntime) {
                        return annotation(name + " " + type, annotation, isRuntime);
                    }
                };
            }
            return null;
        }
    }

    /** Returns the classes of a jar by internal name, such as {@code com/github/ltsopensource/core/domain/Job}. */
    static Map<String, ClassSignature> ofJar(String jar) throws IOException {
        Map<String, ClassSignature> signatures = new TreeMap<>();
        try (JarFile file = new JarFile(jar)) {
            for (String name : (Iterable<String>) file.stream().map(Object::toString)::iterator) {
                if (name.endsWith(".class")) {
                    signatures.put(name.substring(0, name.length() - ".class".length()), read(file.getInputStream(file.getEntry(name))));
                }
            }
        }
        return signatures;
    }

    /** Returns a class with its inherited members, or null if the class does not exist. */
    static ClassSignature withInherited(String name, Source source) throws IOException {
        InputStream file = name == null ? null : source.open(name + ".class");
        if (file == null) {
            return null;
        }
        ClassSignature signature = read(file);
        inherit(signature, signature.parent, source);
        for (String one : signature.interfaces) {
            inherit(signature, one, source);
        }
        return signature;
    }

    private static void inherit(ClassSignature signature, String from, Source source) throws IOException {
        ClassSignature inherited = withInherited(from, source);
        if (inherited != null) {
            inherited.members.stream().filter(member -> !member.startsWith("<init>") && !member.startsWith("@")).forEach(signature.members::add);
        }
    }

    private static ClassSignature read(InputStream file) throws IOException {
        try (InputStream in = file) {
            ClassSignature signature = new ClassSignature();
            new ClassReader(in).accept(signature, ClassReader.SKIP_CODE | ClassReader.SKIP_DEBUG | ClassReader.SKIP_FRAMES);
            return signature;
        }
    }
}
